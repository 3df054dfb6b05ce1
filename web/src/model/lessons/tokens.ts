/** The walk from a key along the virtual nodes of a ring. */
import type { ClusterPicture } from "kvorum";

export interface TokenStop {
  node: number;
  /** From the key's partition to that of the virtual node, in partitions. */
  distance: number;
  /**
   * Among the key's owners, from 1; `null` if the walk has met this node
   * before.
   */
  place: number | null;
}

/** The virtual nodes that the walk meets, up to that of the last owner. */
export function tokenWalk(
  { nodes, owners }: ClusterPicture,
  partition: number,
): TokenStop[] {
  const own = owners[partition] ?? [];
  const stops = nodes.flatMap(({ tokens = [] }, node) =>
    // A virtual node acts as if it lay at the start of its partition, so those
    // of the key's own come last.
    tokens.map((at) => ({
      node,
      distance: ((at - partition - 1 + owners.length) % owners.length) + 1,
    })),
  );
  // A picture does not tell the order within one partition, but the order of
  // the owners follows from it.
  const rankOf = (node: number): number =>
    own.includes(node) ? own.indexOf(node) : own.length;
  stops.sort(
    (one, other) =>
      one.distance - other.distance || rankOf(one.node) - rankOf(other.node),
  );
  const met = new Set<number>();
  const walk: TokenStop[] = [];
  for (const stop of stops) {
    if (met.size === own.length) break;
    walk.push({
      ...stop,
      place: met.has(stop.node) ? null : met.add(stop.node).size,
    });
  }
  return walk;
}

export interface OwnedArc {
  node: number;
  /** Partitions, without the last. */
  from: number;
  to: number;
}

/** The runs of partitions that have the same first owner. */
export function ownedArcs({ owners }: ClusterPicture): OwnedArc[] {
  const arcs: OwnedArc[] = [];
  for (const [partition, [node = 0]] of owners.entries()) {
    const last = arcs.at(-1);
    if (last?.node === node) last.to += 1;
    else arcs.push({ node, from: partition, to: partition + 1 });
  }
  return arcs;
}
