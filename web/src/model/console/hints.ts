/** Hints for a line that is being typed: the commands that it may become, and the arguments of the one that it is. */
import { namesOf, parseLine } from "./line.ts";
import table from "./syntax.txt?raw";

const COMPLETION_COUNT_MAX = 12;
/** Hints are made at each key stroke, from this much of the line. */
const LOOK_LENGTH_MAX = 2_000;

/** Arguments by name, as in "GET" or "XGROUP CREATE". */
export type Syntax = ReadonlyMap<string, string>;

export const SYNTAX: Syntax = new Map(
  [...table.matchAll(/^([A-Z][^:]*): ?(.*)$/gm)].flatMap(([, names = "", rest = ""]) => names.split(", ").map((name) => [name, rest] as const)),
);

/** Only these commands, named as `COMMAND LIST` does. */
export function syntaxOf(names: readonly string[]): Syntax {
  const known = new Set(names.map((name) => name.toUpperCase().replace("|", " ")));
  return new Map([...SYNTAX].filter(([name]) => known.has(name)));
}

export type Hint =
  | { kind: "names"; names: string[] }
  /** `current` is the part that is being typed. Everything from the first optional argument on is one part. */
  | { kind: "arguments"; name: string; parts: string[]; current: number };

export function hintOf(line: string, syntax: Syntax): Hint | null {
  const typed = line.slice(0, LOOK_LENGTH_MAX);
  const closed = parseLine(typed);
  const words = namesOf(closed ?? parseLine(`${typed}"`) ?? parseLine(`${typed}'`) ?? []);
  if (words.length === 0 || line.includes("\n")) return null;
  if (closed !== null && typed.endsWith(" ")) words.push("");
  for (const length of [2, 1]) {
    const name = words.slice(0, length).join(" ");
    const rest = syntax.get(name);
    if (rest !== undefined && words.length > length) return { kind: "arguments", name, ...partsOf(rest, words.length - length - 1) };
  }
  const prefix = words.join(" ");
  const names = [...new Set([...syntax.keys()].filter((name) => name.startsWith(prefix)).map((name) => name.split(" ", words.length).join(" ")))];
  names.sort((one, other) => Number(other === prefix) - Number(one === prefix));
  return names.length === 0 ? null : { kind: "names", names: names.slice(0, COMPLETION_COUNT_MAX) };
}

function partsOf(text: string, index: number): { parts: string[]; current: number } {
  const parts = [...(text.match(/[[<].*|\S+/g) ?? [])];
  return { parts, current: /[[<]/.test(text) ? Math.min(index, parts.length - 1) : index };
}

/** The usage of each command that begins with these words. */
export function helpOf(names: readonly string[], syntax: Syntax): string {
  const found = [...syntax].filter(([name]) => name.startsWith(names.join(" ")));
  if (names.length === 0) return [...new Set(found.map(([name]) => name.split(" ")[0]))].sort().join(" ");
  return found.map((usage) => usage.join(" ").trimEnd()).join("\n");
}
