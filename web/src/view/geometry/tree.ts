/**
 * The 32 children of a hash tree's node as the few that can be drawn: one in
 * the middle, its neighbours, and the rest in two groups.
 */
import type { TreePicture } from "kvorum";

type State = TreePicture["branches"][number];

export interface Child {
  /** From -2 to 2. The child that the comparison follows is at 0. */
  readonly place: number;
  /** Counted from 1: "12", or "14–32" for a group. */
  readonly name: string;
  /** Of a group: any of its members does. */
  readonly differs: boolean;
}

export function childrenAround(
  states: readonly State[],
  middle: number,
): Child[] {
  const bounds = [
    0,
    middle - 1,
    middle,
    middle + 1,
    middle + 2,
    states.length,
  ].map((bound) => Math.min(states.length, Math.max(0, bound)));
  return [-2, -1, 0, 1, 2].flatMap((place, index) => {
    const [from = 0, to = 0] = bounds.slice(index);
    if (from === to) return [];
    const name =
      to - from === 1 ? String(to) : `${String(from + 1)}–${String(to)}`;
    return [
      { place, name, differs: states.slice(from, to).includes("differs") },
    ];
  });
}

/** The first leaf that differs, or else the first with data. */
export function leafOf({ leaves }: TreePicture): number {
  return Math.max(
    0,
    leaves.indexOf(leaves.includes("differs") ? "differs" : "same"),
  );
}
