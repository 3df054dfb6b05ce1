/** The types of Redis commands in a cluster. It is compiled, not run. */
import { Cluster } from "kvorum";
import type { Argument, BytesReply, ClusterOptions, CommandInfo, KeyPicture, KvorumError, Reply } from "kvorum";

export const drawn: ClusterOptions = { seed: 7n, profile: "queues" };
export const words: readonly Argument[] = ["ZADD", new Uint8Array(1), 1.5, 2n];
export const replies = (error: KvorumError): Reply[] => ["OK", 1, 2n, null, error, [["nested"]]];

export async function call(): Promise<[Reply, string[], BytesReply]> {
  const cluster = await Cluster.create({ seed: 7, nodes: 3, mode: "strong", single: true });
  const client = cluster.client("n0");
  client.disconnect();
  const list = await client.call<string[]>("LRANGE", "jobs", 0, -1);
  return [await client.call("PING"), list, await client.callBytes(words, {})];
}

export function describe(cluster: Cluster): [[string, number][], boolean | undefined, KeyPicture] {
  const commands: CommandInfo[] = cluster.commands();
  const key = cluster.inspect({ key: "jobs", database: 1 });
  return [commands.map(({ name, arity }) => [name, arity]), cluster.options().single, key];
}
