/** Which copies move when the nodes change: in the real store, and under hash modulo the number of nodes. */
import type { ClusterPicture } from "kvorum";

type Owners = readonly (readonly number[])[];

/** For each place on the ring, whether each of its copies is on a node that had none before. */
export function movedCopies(before: Owners, after: Owners): boolean[][] {
  return after.map((owners, place) => owners.map((node) => before[place]?.includes(node) !== true));
}

/** The same if a key were on node `hash % count` and on the next ones, with as many copies as the real store keeps. */
export function movedByModulo(before: ClusterPicture, after: ClusterPicture): boolean[][] {
  const [from, to] = [new Set(before.owners.flat()).size, new Set(after.owners.flat()).size];
  // The pattern repeats after `from * to` hashes. Two periods give about as many cells as the real ring has.
  const ownersAmong = (count: number): Owners =>
    Array.from({ length: 2 * from * to }, (_, hash) => Array.from({ length: after.keyspace.n }, (_, copy) => (hash + copy) % count));
  return movedCopies(ownersAmong(from), ownersAmong(to));
}

export function percentOf(moved: readonly (readonly boolean[])[]): number {
  const all = moved.flat();
  return Math.round((100 * all.filter(Boolean).length) / Math.max(1, all.length));
}

/** Of how much of the ring each node is the first owner, in percent. */
export function sharesOf({ nodes, owners }: ClusterPicture): number[] {
  return nodes.map((_, node) => percentOf([owners.map(([first]) => first === node)]));
}
