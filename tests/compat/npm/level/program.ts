/** A strict program that uses every type of `kvorum/level`. It is compiled, not run. */
import { KvorumLevel } from "kvorum/level";
import type { KvorumLevelOptions, TimedOptions, WriteOptions } from "kvorum/level";

export async function level(): Promise<number | undefined> {
  const options: KvorumLevelOptions<string, number> = {
    valueEncoding: "json",
    storage: "auto",
    durability: "interval",
    memtableBytes: 1 << 20,
    wasm: "kvorum.wasm",
    worker: "/lib/worker.js",
  };
  const synced: WriteOptions = { sync: true };
  const brief: TimedOptions = { ttlMs: 1_000 };
  const db = new KvorumLevel<string, number>("./shop", options);
  await db.put("a", 1);
  await db.put("a", 1, { ...synced, ...brief });
  await db.del("a");
  await db.del("a", synced);
  await db.batch([{ type: "put", key: "a", value: 1, ttlMs: 1_000 }]);
  await db.batch([{ type: "del", key: "a" }], synced);
  await db.batch().put("a", 1).write();
  const text: string | undefined = await new KvorumLevel("./texts").get("a");
  return db.get(text ?? "a");
}
