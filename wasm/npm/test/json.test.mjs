/** The encoding `json` refuses a value whose content it would drop, and stores all others as `JSON.stringify` writes them. */
import assert from "node:assert/strict";
import { Blob, File } from "node:buffer";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { Store } from "kvorum";
import { KvorumLevel } from "kvorum/level";

const REFUSED = [new Blob(["a"]), new File(["a"], "a"), new Map([[1, 2]]), new (class extends Set {})(), new ArrayBuffer(1), runInNewContext("new Map()")];
const KEPT = [{}, Object.assign(new Set([1]), { toJSON: () => [1] }), new Uint8Array([7]), new Date(0), "Map"];

/** @param {{ get(key: string): Promise<unknown> }} store @param {((value: unknown) => Promise<unknown>)[]} ways to write the key "a" */
async function check(store, ways) {
  for (const write of ways) {
    for (const value of KEPT) {
      await write(value);
      assert.equal(JSON.stringify(await store.get("a")), JSON.stringify(value));
    }
    for (const value of REFUSED) await assert.rejects(async () => write(value), { code: "INVALID_ARGUMENT", message: /is of type \w+, whose content JSON cannot hold: store/ });
    assert.equal(await store.get("a"), KEPT.at(-1));
  }
}

test("every way of writing to a store or a sublevel refuses a Blob, Map, Set or ArrayBuffer, and changes nothing", async () => {
  const root = await Store.open({ storage: "memory", valueEncoding: "json" });
  for (const store of [root, root.sublevel("part")]) {
    await check(store, [
      (value) => store.put("a", value),
      (value) => store.update("a", () => value),
      (value) => store.putMany([["a", 0], ["a", value]]),
      (value) => store.batch([{ type: "del", key: "a" }, { type: "put", key: "a", value }]),
    ]);
  }
  await root.close();
});

test("so does every way of abstract-level", async () => {
  const root = new KvorumLevel("json", { storage: "memory", valueEncoding: "json" });
  for (const db of [root, root.sublevel("outer").sublevel("inner", { valueEncoding: "json" })]) {
    await check(db, [
      (value) => db.put("a", value),
      (value) => db.batch([{ type: "del", key: "a" }, { type: "put", key: "a", value }]),
      (value) => db.batch().put("a", value, { valueEncoding: "json" }).write(),
    ]);
  }
  await root.close();
});
