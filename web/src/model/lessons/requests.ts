/** The requests that a reader can send in a figure. */
import type { Lesson, Move } from "./step.ts";

const VALUES = ["tea", "rice", "eggs", "jam", "salt", "figs"];

/** The reader's `count`th put has another value than those before. R and W are those that the lesson has used last. */
export function requestOf(steps: Lesson, verb: "put" | "get", through: number, count: number): Move {
  const last = steps.flatMap(({ moves }) => moves).findLast(({ ask }) => ask?.verb === verb)?.ask;
  return { ms: 0, ask: { verb, through, value: VALUES[count % VALUES.length] ?? "", r: last?.r ?? null, w: last?.w ?? null } };
}
