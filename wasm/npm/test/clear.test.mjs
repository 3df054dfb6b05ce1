/** `clear` refuses a range that would delete more than it seems to say. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Store } from "kvorum";
import { KvorumLevel } from "kvorum/level";

const KEYS = ["ada", "bob", "zoe"];
const REFUSED = [
  ...["prefix", "gte", "gt", "lt", "lte"].flatMap((name) => [{ [name]: undefined }, { [name]: null }]),
  ...[{ gte: "a", lt: undefined }, { prefx: "a" }, { limit: undefined }, { limit: NaN }, { limit: "1" }],
  ...[null, "a", ["a"], /^a/, new Map([["gte", "z"]]), Promise.resolve({ gte: "z" }), Object.create({ gte: "z" })],
];

/** @param {any} part a store, a sublevel or a database of abstract-level @param {unknown[]} refused */
async function check(part, refused) {
  const left = () => Array.fromAsync(part.keys());
  await part.batch(KEYS.map((key) => ({ type: "put", key, value: "1" })));
  for (const range of refused) await assert.rejects(part.clear(range), { code: "INVALID_ARGUMENT" });
  assert.deepEqual(await left(), KEYS);
  await part.clear({ lt: "b" });
  await part.clear(Object.assign(new (class Range {})(), { gt: "c" }));
  assert.deepEqual(await left(), ["bob"]);
  for (const everything of [undefined, {}, { signal: undefined }]) {
    await part.put("bob", "1");
    await part.clear(everything);
    assert.deepEqual(await left(), []);
  }
}

test("a store and its sublevels delete nothing by a bound that is missing", async () => {
  const root = await Store.open({ storage: "memory", keyEncoding: "utf8" });
  for (const part of [root, root.sublevel("part")]) await check(part, REFUSED);
  await root.put("ada", "1");
  assert.equal(await root.count({ prefix: undefined }), 1, "a read takes it for no bound");
  await root.close();
});

test("nor does abstract-level, which has no prefix", async () => {
  const root = new KvorumLevel("clear", { storage: "memory" });
  for (const part of [root, root.sublevel("outer").sublevel("inner")]) await check(part, [...REFUSED, { prefix: "a" }]);
  await root.close();
});
