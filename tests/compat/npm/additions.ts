/** The types of stores in folders, and of strong clusters. It is compiled, not run. */
import { Cluster, Store } from "kvorum";
import type {
  BatchOperation,
  Bytes,
  Change,
  Durability,
  EncodingOptions,
  IteratorOptions,
  KeptOptions,
  KeyEncoding,
  KeyValueStore,
  KvorumErrorCode,
  Mode,
  OpenOptions,
  RangeOptions,
  Reader,
  SignalOptions,
  Snapshot,
  StorePutOptions,
  StoreStats,
  Sublevel,
  Told,
  TreePicture,
  ValueEncoding,
  Written,
} from "kvorum";

export const codes: KvorumErrorCode[] = ["STORAGE_BUSY", "STORAGE_FULL", "STORAGE_DAMAGED", "FORMAT_TOO_NEW"];
export const durabilities: Durability[] = ["always", "interval", "memory"];
export const keyEncodings: KeyEncoding[] = ["bytes", "utf8"];
export const valueEncodings: ValueEncoding[] = ["bytes", "utf8", "json"];
export const modes: Mode[] = ["available", "strong"];
export const places: KeptOptions[] = [
  { name: "./shop", storage: "file", durability: "interval" },
  { name: "shop", storage: "opfs" },
  { name: "shop", storage: "auto" },
];
export const written: [Written["bytes"], Written["bytes"], Written["utf8"], Written["json"]] = ["a", new Uint8Array(), "a", {}];

export function told(values: Told): [Bytes, string, number] {
  return [values.bytes, values.utf8, values.json];
}

export async function read(reader: Reader<"utf8", "utf8">, signal: AbortSignal): Promise<unknown[]> {
  const stoppable: SignalOptions = { signal };
  const range: RangeOptions<string> = { gte: "a", gt: "a", lt: "b", lte: "b", prefix: "a", signal };
  const order: IteratorOptions<string> = { ...range, reverse: true, limit: 1 };
  const value: string | undefined = await reader.get("k", stoppable);
  const isThere: boolean = await reader.has("k", stoppable);
  const many: (string | undefined)[] = await reader.getMany(["k"], stoppable);
  const count: number = await reader.count(range);
  const entries: AsyncIterableIterator<[string, string]> = reader.iterator(order);
  const texts: AsyncIterableIterator<string>[] = [reader.keys(order), reader.values(order), reader.export(stoppable)];
  const same: Reader<"utf8", "utf8"> = reader.sublevel("part");
  const bytes: Bytes | undefined = await reader.sublevel("part", { valueEncoding: "bytes" }).get("k");
  return [value, isThere, many, count, entries, texts, same, bytes];
}

export async function write(part: Sublevel<"utf8", "json">, signal: AbortSignal): Promise<unknown> {
  const brief: StorePutOptions = { ttlMs: 1_000, signal };
  const operations: BatchOperation<string, number>[] = [
    { type: "put", key: "a", value: 1, ttlMs: 1_000 },
    { type: "del", key: "b" },
  ];
  await part.put("k", { count: 1 }, brief);
  await part.putMany(new Map([["k", 1]]), brief);
  await part.batch(operations, { signal });
  await part.del("k", { signal });
  await part.clear({ prefix: "a" });
  await using snapshot: Snapshot<"utf8", "json"> = await part.snapshot({ signal });
  await snapshot.close();
  const changes: AsyncIterableIterator<Change<string, number>> = part.watch({ prefix: "a" });
  for await (const change of changes) {
    if (change.type === "put") return change.key.length + change.value;
    if (change.type === "del") return change.key.length;
    if (change.type === "clear") break;
  }
  return part.sublevel("inner") satisfies Sublevel<"utf8", "json">;
}

export async function open(signal: AbortSignal): Promise<unknown[]> {
  const encodings: EncodingOptions<"utf8", "json"> = { keyEncoding: "utf8", valueEncoding: "json" };
  const options: OpenOptions<"utf8", "json"> = { ...encodings, name: "shop", storage: "auto", memtableBytes: 1 << 20, wasm: "a.wasm" };
  await using store: KeyValueStore<"utf8", "json"> = await Store.open(options);
  await write(store.sublevel("carts"), signal);
  await read(store.sublevel("names", { valueEncoding: "utf8" }), signal);
  await read(await Store.open({ storage: "memory", keyEncoding: "utf8", valueEncoding: "utf8" }), signal);
  await store.flush();
  const storage: string = store.storage;
  const stats: StoreStats = await store.stats();
  const sizes: number[] = [stats.memtable_bytes, stats.log_bytes, ...stats.tables, ...stats.table_bytes];
  const refusing: string | undefined = stats.refusing;
  await store.close();
  return [storage, sizes, refusing];
}

export async function cluster(): Promise<unknown[]> {
  const world = await Cluster.create({ seed: 1, mode: "strong" });
  world.fault.wipe("n1");
  world.fault.drain(2);
  const kinds: (Mode | undefined)[] = [world.options().mode, world.inspect().keyspace.mode];
  const tree: TreePicture | undefined = world.inspect({ node: 0 }).tree;
  if (tree === undefined) return kinds;
  const numbers: number[] = [tree.partition, tree.other, tree.branch];
  const texts: string[] = [tree.root, tree.otherRoot, ...tree.branches, ...tree.leaves];
  return [numbers, texts];
}
