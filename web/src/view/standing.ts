/**
 * How nodes stand, as the page draws them: what is so, not what others believe of a node that they cannot reach.
 *
 * Behind a cut both sides believe each other Down, and both go on. So a node that runs is drawn as up, and the side of the
 * cut that it is on is told beside it; who suspects whom has a table of its own.
 */
import type { ClusterPicture, NodeState, NodeSummary } from "kvorum";
import type { TimelineMark } from "../model/scene.ts";

/** Groups of running nodes that reach each other, directly or through others; one group if nothing is cut off. */
export function sidesOf({ nodes, cuts }: Pick<ClusterPicture, "nodes" | "cuts">): number[][] {
  const isCut = new Set(cuts.flatMap(([from, to]) => [`${String(from)} ${String(to)}`, `${String(to)} ${String(from)}`]));
  const left = new Set(nodes.flatMap((node, place) => (node.isRunning ? [place] : [])));
  const sides: number[][] = [];
  for (const first of left) {
    const side = [first];
    left.delete(first);
    for (const one of side) {
      for (const other of [...left]) {
        if (isCut.has(`${String(one)} ${String(other)}`)) continue;
        left.delete(other);
        side.push(other);
      }
    }
    sides.push(side.sort((a, b) => a - b));
  }
  return sides;
}

/** On which side each node is, counted from 0; `null` for those that stopped, and for all while nothing is cut off. */
export function sideOfEach(picture: Pick<ClusterPicture, "nodes" | "cuts">): (number | null)[] {
  const sides = picture.cuts.length === 0 ? [] : sidesOf(picture);
  return picture.nodes.map((_, place) => {
    const side = sides.findIndex((one) => one.includes(place));
    return sides.length < 2 || side < 0 ? null : side;
  });
}

/** The picture with states as they are. One that stands still answers nobody: that stays what it is called. */
export function asItIs(picture: ClusterPicture, marks: readonly TimelineMark[]): ClusterPicture {
  const paused = new Set(marks.flatMap((mark) => (mark.kind === "crash" && mark.how === "paused" && mark.toUs === null ? [mark.node] : [])));
  const isWrong = ({ isRunning, state }: NodeSummary, place: number): boolean => isRunning && state === "down" && !paused.has(place);
  const sides = sideOfEach(picture);
  if (!picture.nodes.some((node, place) => isWrong(node, place) || (sides[place] !== null && node.state === "suspect"))) return picture;
  const stateOf = (node: NodeSummary, place: number): NodeState => (sides[place] !== null ? "up" : isWrong(node, place) ? "suspect" : node.state);
  return { ...picture, nodes: picture.nodes.map((node, place) => (node.isRunning && !paused.has(place) ? { ...node, state: stateOf(node, place) } : node)) };
}

/** Somewhere an owner is not reached: then stand-ins vote. */
export function areOwnersAway(picture: ClusterPicture): boolean {
  const isAway = (node: NodeSummary): boolean => node.partitions > 0 && (!node.isRunning || node.state === "down");
  return picture.nodes.some(isAway) || sideOfEach(picture).some((side) => side !== null);
}
