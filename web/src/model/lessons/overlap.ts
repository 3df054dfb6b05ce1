/**
 * The worst case of a write and a read: their quorums lie at opposite ends of
 * the owners, and share one only if they must.
 */
import {
  A,
  B,
  C,
  D,
  E,
  FIVE,
  type Step,
  get,
  isDone,
  put,
  quorumOf,
  show,
  slow,
  valueOf,
  wait,
} from "./step.ts";

/** The owners of the lessons' key, in their order on the ring. */
const NODES = [A, B, C, D, E];

/**
 * A read asks R owners first, and one more after each 20 ms without an answer.
 * It must come round to the last ones before a slow one answers.
 */
const LATE_MS = { write: 300, read: 100 } as const;

const upTo = (most: number): number[] =>
  Array.from({ length: most }, (_, index) => index + 1);

export function overlap({ n, r, w }: Record<"n" | "r" | "w", number>): Step {
  const owners = NODES.slice(0, n);
  const [lateForWrite, lateForRead] = [owners.slice(w), owners.slice(0, n - r)];
  return {
    parts: show("overlap"),
    world: { options: { ...FIVE, n, r, w } },
    prelude: [put(0, A, "old", n), wait(200)],
    says: 1,
    moves: [
      ...lateForWrite.map((node) => slow(0, node, LATE_MS.write)),
      put(0, A, "new", w),
      wait(10),
      ...lateForWrite.map((node) => slow(0, node, 0)),
      ...lateForRead.map((node) => slow(0, node, LATE_MS.read)),
      get(0, owners.at(-1) ?? A, r),
      wait(1_000),
      ...lateForRead.map((node) => slow(0, node, 0)),
    ],
    sliders: [
      { name: "n", value: n, stops: upTo(NODES.length) },
      { name: "w", value: w, stops: upTo(n) },
      { name: "r", value: r, stops: upTo(n) },
    ],
    adjusted(name, value) {
      const next = { n, r, w, [name]: value };
      return overlap({
        n: next.n,
        r: Math.min(next.r, next.n),
        w: Math.min(next.w, next.n),
      });
    },
    look: ({ requests: [stored, read] }) => {
      const value = valueOf(read);
      if (!isDone(stored) || !isDone(read) || value === null) return null;
      const both = quorumOf(read).filter((node) =>
        quorumOf(stored).includes(node),
      );
      const isSeen = value === "new";
      // Each closing sentence says that all three go together.
      if (isSeen !== both.length > 0 || isSeen !== r + w > n) return null;
      return {
        truth: isSeen ? 1 : 0,
        facts: {
          n,
          r,
          w,
          value,
          both: { nodes: both.toSorted((a, b) => a - b) },
        },
      };
    },
  };
}
