/** The prompt of redis-cli. Differs: database 0 is named too, because databases differ in what they promise. */
import type { Prompt } from "../../model/console/entry.svelte.ts";

export function promptOf({ node, database, isInMulti }: Prompt, nameOf: (node: number) => string): string {
  return `${nameOf(node)}[${String(database)}]${isInMulti ? "(TX)" : ""}>`;
}
