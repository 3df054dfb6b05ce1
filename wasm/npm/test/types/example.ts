/** What a strict project writes with the package, and what its types must refuse. Compiled, not run. */
import { Cluster, FLIGHT_FIELDS, KvorumError, MESSAGE_KINDS, Store, load } from "kvorum";
import type { Bytes, ClusterPicture, EventBatch, KeyPicture, KeyValueStore, NodePicture, ReadResult, Snapshot, Sublevel, Verdict } from "kvorum";

export async function store(): Promise<Bytes | undefined> {
  await load({ wasm: new URL("https://example.org/kvorum.wasm") });
  await using db = await Store.open({ storage: "memory", memtableBytes: 1 << 20 });
  await db.put("milk", new Uint8Array([2]));
  await db.batch([
    { type: "put", key: "a", value: "1" },
    { type: "del", key: "b" },
  ]);
  const [first] = await db.getMany(["a", "b"]);
  for await (const [key, value] of db.iterator({ prefix: "a", reverse: true, limit: 10 })) {
    const sizes: number = key.length + value.length;
    if (sizes === 0) break;
  }
  // @ts-expect-error: there is no such storage.
  await Store.open({ storage: "tape" });
  // @ts-expect-error: a put has a value.
  await db.batch([{ type: "put", key: "a" }]);
  // @ts-expect-error: a limit that is `undefined` is left out instead.
  db.iterator({ limit: undefined });
  // @ts-expect-error: stores are opened.
  new Store();
  return first;
}

export async function kept(): Promise<string> {
  const controller = new AbortController();
  await using db = await Store.open({ name: "./data", storage: "auto", durability: "interval", keyEncoding: "utf8", valueEncoding: "json" });
  await db.put("milk", { litres: 2 }, { ttlMs: 1_000, signal: controller.signal });
  await db.putMany([["tea", 1], ["salt", null]]);
  for await (const key of db.keys({ prefix: "m", reverse: true })) key.toUpperCase();
  const bytes: KeyValueStore = await Store.open({ name: "./bytes", storage: "file" });
  const users: Sublevel<"bytes", "utf8"> = bytes.sublevel("users", { valueEncoding: "utf8" });
  const name: string | undefined = await users.get(new Uint8Array([1]));
  await using before: Snapshot<"bytes", "utf8"> = await users.snapshot();
  for await (const change of users.watch({ gte: "a", signal: controller.signal })) {
    if (change.type === "put") change.value.toUpperCase();
    // @ts-expect-error: what was removed has no value.
    if (change.type === "del") change.value;
  }
  // @ts-expect-error: a snapshot does not change.
  await before.put("a", "b");
  // @ts-expect-error: keys are text here.
  await db.get(new Uint8Array([1]));
  // @ts-expect-error: what is kept has a name.
  await Store.open({ storage: "file" });
  // @ts-expect-error: there is no such durability.
  await Store.open({ name: "x", storage: "file", durability: "never" });
  const { table_bytes } = await db.stats();
  return [db.storage, name, await before.count(), table_bytes.length].join();
}

export async function cluster(): Promise<string> {
  const world = await Cluster.create({ seed: 7n, nodes: 5, resolve: "siblings" });
  const end = world.subscribe(({ words }: EventBatch) => void words.length);
  const read: ReadResult = await world.client("n0").get("cart", { r: 3 });
  const written = await world.client(1).put("cart", "milk", { context: read.context, ttlMs: 1_000 });
  const acks: number = written.acks + written.hinted;
  const later = world.client(1).del("cart", { run: false });
  world.fault.crash("n2", { power: true });
  world.fault.cut(["n0"], [1, 2]);
  world.fault.heal();
  const { reached } = world.run({ until: "end", budgetMs: 8 });
  world.run({ events: 10 });
  await later;
  const whole: ClusterPicture = world.inspect();
  const node: NodePicture = world.inspect({ node: 0, key: "cart" });
  const key: KeyPicture = world.inspect({ key: "cart" });
  const verdict: Verdict = world.verdicts();
  const kinds = Array.from({ length: world.flights().length / FLIGHT_FIELDS }, (_, at) => MESSAGE_KINDS[at]);
  end();
  // @ts-expect-error: a goal is a time, the end or a count.
  world.run({ until: "noon" });
  // @ts-expect-error: nodes are names or places.
  world.client({ name: "n0" });
  // @ts-expect-error: both say how far.
  world.run({ until: 1, events: 1 });
  return [acks, reached, whole.nodes[0]?.state, node.name, key.slot, verdict.isFinal, kinds[0], world.digest()].join();
}

export async function calls(): Promise<number> {
  const world = await Cluster.create({ seed: 1, mode: "strong", single: true });
  const client = world.client("n0");
  const length: number = await client.call<number>("LPUSH", "jobs", 1, 2n, new Uint8Array(1));
  const reply = await client.call("LRANGE", "jobs", 0, -1);
  const bytes = await client.callBytes(["RPOP", "jobs"], { run: false });
  client.disconnect();
  // @ts-expect-error: a reply is narrowed before it is used.
  void reply.length;
  // @ts-expect-error: an object is no argument.
  await client.call("SET", "cart", { milk: 1 });
  return length + (bytes instanceof Uint8Array ? bytes.length : world.commands().length);
}

export function told(error: unknown): string {
  if (!(error instanceof KvorumError)) throw error;
  switch (error.code) {
    case "IN_DOUBT":
      return "nobody knows";
    case "NOT_DONE":
      return error.retryable ? "try again" : `refused: ${error.refusal ?? "no word"}`;
    default:
      return error.message;
  }
}
