/** The types of the placement. It is compiled, not run. */
import { Cluster } from "kvorum";
import type { ClusterOptions, NodeSummary, ResolvedOptions } from "kvorum";

export const table: ClusterOptions = { seed: 7, placement: "balanced" };

export async function ring(): Promise<[string | undefined, number | undefined]> {
  const cluster = await Cluster.create({ seed: 7, nodes: 3, placement: "ring", tokens: 8 });
  const options: ResolvedOptions = cluster.options();
  return [options.placement, options.tokens];
}

export const tokensOf = (node: NodeSummary): number[] | undefined => node.tokens;
