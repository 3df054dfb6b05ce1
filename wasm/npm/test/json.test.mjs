/** The encoding `json` refuses a value whose content it would drop, and stores all others as `JSON.stringify` writes them. */
import assert from "node:assert/strict";
import { Blob, File } from "node:buffer";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { Store } from "kvorum";
import { KvorumLevel } from "kvorum/level";

const OPAQUE = [
  ...[new Blob(["a"]), new File(["a"], "a"), new ArrayBuffer(1), new SharedArrayBuffer(1), new DataView(new ArrayBuffer(1))],
  ...[new Map([[1, 2]]), new (class extends Set {})(), runInNewContext("new Map()"), Object.assign(new Map(), { name: "a" })],
  ...[new WeakMap(), /a/, Object.assign(new Error("a"), { code: 1 }), new URLSearchParams("a=1"), new Headers({ a: "1" }), [1].values()],
];
const NESTINGS = [
  (part) => part,
  (part) => ({ part }),
  (part) => [1, { deep: [[part]] }],
  (part) => ({ wrapped: { toJSON: () => ({ part }) } }),
  (part) => Object.assign(Object.create(null), { part }),
  (part) => Object.assign(new (class Cart {})(), { part }),
];
/** @type {[unknown, RegExp][]} */
const REFUSED = [
  ...OPAQUE.flatMap((part) => NESTINGS.map((nest) => [nest(part), /is of type [\w ]+, whose content JSON cannot hold: store/])),
  [{ user: Promise.resolve(1) }, /^`user` in .* is of type Promise/],
  ...[NaN, [Object(NaN)], { total: Infinity }, [new Float64Array([NaN])], { at: new Date("never") }].map((value) => [value, /which JSON turns into null/]),
  [{ state: Symbol("paid") }, /is a symbol/],
];
const KEPT = [
  ...[{}, { inner: {}, none: null, left: undefined, method() {} }, new (class Empty {})(), runInNewContext("({ list: [{}], empty: [] })")],
  ...[{ set: Object.assign(new Set([1]), { toJSON: () => [1] }) }, { hidden: new Map(), toJSON: () => 1 }, new URL("https://example.com/")],
  ...[new Uint8Array([7]), { empty: new Uint8Array() }, Buffer.from("a"), new Float32Array([1.5]), { at: new Date(0) }, "Map"],
];

/** @param {{ get(key: string): Promise<unknown> }} store @param {((value: unknown) => Promise<unknown>)[]} ways to write the key "a" */
async function check(store, ways) {
  for (const write of ways) {
    for (const value of KEPT) {
      await write(value);
      assert.equal(JSON.stringify(await store.get("a")), JSON.stringify(value));
    }
    for (const [value, message] of REFUSED) await assert.rejects(async () => write(value), { code: "INVALID_ARGUMENT", message });
    assert.equal(await store.get("a"), KEPT.at(-1));
  }
}

test("every way of writing to a store or a sublevel refuses what JSON would lose, at any depth, and changes nothing", async () => {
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

test("a custom encoding with the name json may hold a Map", async () => {
  const encode = (value) => JSON.stringify(value, (_, part) => (part instanceof Map ? [...part] : part));
  const db = new KvorumLevel("custom", { storage: "memory", valueEncoding: { name: "json", format: "utf8", encode, decode: JSON.parse } });
  await db.put("a", { items: new Map([["pear", 3]]), none: new Map() });
  assert.deepEqual(await db.get("a"), { items: [["pear", 3]], none: [] });
  await db.close();
});

test("the advice for a Map works, and a value may be deep or large", async () => {
  const store = await Store.open({ storage: "memory", valueEncoding: "json" });
  const items = new Map([["pear", 3]]);
  await assert.rejects(store.put("a", { items }), { message: /^`items` in the value .* `Object.fromEntries\(map\)`/ });
  await store.put("a", { items: Object.fromEntries(items) });
  assert.deepEqual(await store.get("a"), { items: { pear: 3 } });
  const deep = Array.from({ length: 2_000 }).reduce((inner) => [inner], items);
  const large = [...Array.from({ length: 500_000 }, (_, id) => ({ id })), { items }];
  for (const value of [deep, large]) await assert.rejects(store.put("a", value), { message: /is of type Map/ });
  await store.close();
});
