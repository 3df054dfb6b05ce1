/** What keys hold, as far as this page knows from its own requests: for another cluster, into which it is put again. */
import type { RequestModel } from "./scene.ts";

/** The latest so many: they are put one after the other. */
const KEY_COUNT_MAX = 50;

export function lastPuts(requests: readonly RequestModel[]): { key: string; value: string }[] {
  const held = new Map<string, string>();
  for (const { verb, key, value, outcome, call } of requests) {
    if (verb === "get" || outcome !== "done" || (call?.database ?? 0) !== 0) continue;
    held.delete(key);
    const written = call?.words[0] === "SET" && call.words.length === 3 ? call.words[2] : value;
    if (verb === "put" && written != null) held.set(key, written);
  }
  return [...held].slice(-KEY_COUNT_MAX).map(([key, value]) => ({ key, value }));
}
