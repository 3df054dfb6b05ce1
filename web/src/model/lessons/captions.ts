/** The moves of a step as the reader follows them: how long each is shown, and which caption it has. */
import type { Move } from "./step.ts";

/** Real time for reading a caption, and for one under which seconds go by. */
const SHORT_MS = 1_600;
const LONG_MS = 2_400;

/** Each pause takes about as long on the screen, whether it lasts milliseconds or seconds in the cluster. */
export function paced(moves: readonly Move[]): Move[] {
  return moves.map((move) => (move.ms === 0 ? move : { showMs: move.ms < 2_000 ? SHORT_MS : LONG_MS, ...move }));
}

export interface Caption {
  fromUs: number;
  move: Move;
  /** The nodes to which this fault happens at the same moment. */
  nodes: number[];
}

export function captionsOf(moves: readonly Move[], sinceUs: number): Caption[] {
  const captions: Caption[] = [];
  let fromUs = sinceUs;
  for (const move of moves) {
    fromUs += move.ms * 1_000;
    const { ask, call, fault } = move;
    const nodes = fault !== undefined && "node" in fault ? [fault.node] : [];
    const last = captions.at(-1);
    if (fault !== undefined && last?.fromUs === fromUs && last.move.fault?.kind === fault.kind) last.nodes.push(...nodes);
    else if (ask !== undefined || call !== undefined || fault !== undefined) captions.push({ fromUs, move, nodes });
  }
  return captions;
}

/** The moves up to the moment of the first request that the step is about, and the rest. Played in turn, they make the same run. */
export function splitSetup(moves: readonly Move[]): { setup: Move[]; rest: Move[] } {
  const index = moves.findIndex(({ ask, isSetup }) => ask !== undefined && isSetup !== true);
  const first = moves[index];
  if (first === undefined || index === 0 || first.ms === 0) return { setup: [], rest: [...moves] };
  const { ms, showMs = ms, ...act } = first;
  return { setup: [...moves.slice(0, index), { ms, showMs }], rest: [{ ms: 0, ...act }, ...moves.slice(index + 1)] };
}
