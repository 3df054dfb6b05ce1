/** What a store offers beyond puts and gets, on every storage that Node has. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import { KvorumError, Store } from "kvorum";
import { until } from "./until.mjs";

const root = mkdtempSync(join(tmpdir(), "kvorum-face-"));
after(() => rmSync(root, { recursive: true, force: true }));
let count = 0;
const fails = (code, pattern) => (error) => error instanceof KvorumError && error.code === code && (assert.match(error.message, pattern), true);
const listOf = async (entries) => {
  const all = [];
  for await (const entry of entries) all.push(entry);
  return all;
};

for (const storage of ["memory", "file"]) {
  const open = (options = {}) => Store.open({ storage, ...(storage === "file" && { name: join(root, `${(count += 1)}`) }), keyEncoding: "utf8", valueEncoding: "utf8", ...options });
  const also = (name, body) => test(`${storage}: ${name}`, body);

  also("text and JSON go in and come out as they are", async () => {
    const store = await open({ valueEncoding: "json" });
    await store.put("a", { n: 1, list: ["ü", null] });
    await store.putMany([["b", 2], ["c", "three"]]);
    assert.deepEqual(await store.getMany(["a", "b", "none"]), [{ n: 1, list: ["ü", null] }, 2, undefined]);
    assert.deepEqual(await listOf(store.iterator({ gt: "a" })), [["b", 2], ["c", "three"]]);
    assert.deepEqual([await listOf(store.keys({ reverse: true })), await listOf(store.values({ limit: 2 }))], [["c", "b", "a"], [{ n: 1, list: ["ü", null] }, 2]]);
    await assert.rejects(store.put("d", undefined), fails("INVALID_ARGUMENT", /JSON has nothing for undefined/));
    await assert.rejects(store.put(new Uint8Array(1), 1), fails("INVALID_ARGUMENT", /must be text, not object/));
    await assert.rejects(store.putMany([["d", 1], ["e"]]), fails("INVALID_ARGUMENT", /entry 1 must be \[key, value\]/));
    assert.equal(await store.has("d"), false);
    await assert.rejects(Store.open({ storage: "memory", valueEncoding: "yaml" }), fails("INVALID_ARGUMENT", /`valueEncoding` must be/));
    await store.close();
  });

  also("a mark at the beginning of a text is part of it", async () => {
    const store = await open();
    await store.putMany([["\ufeffid", "1"], ["id", "\ufeff2"]]);
    assert.deepEqual(await listOf(store.iterator()), [["id", "\ufeff2"], ["\ufeffid", "1"]]);
    await store.close();
  });

  also("a watch that cannot read a change ends alone, and hears what was stored", async () => {
    const store = await open({ valueEncoding: "json" });
    const [notes, raw] = [store.sublevel("notes", { valueEncoding: "utf8" }), store.sublevel("raw", { valueEncoding: "bytes" })];
    const [all, some, bytes] = [store.watch(), notes.watch(), raw.watch()];
    await notes.put("a", "hello");
    await assert.rejects(all.next(), fails("INVALID_ARGUMENT", /no JSON/));
    assert.deepEqual((await some.next()).value, { type: "put", key: "a", value: "hello" });
    const value = new Uint8Array([1, 2, 3]);
    const put = raw.put("b", value);
    value.fill(9);
    await put;
    assert.deepEqual((await bytes.next()).value.value, new Uint8Array([1, 2, 3]));
    // More than arguments that a function takes.
    await store.batch(Array.from({ length: 130_000 }, (_, index) => ({ type: "del", key: `e${index}` })));
    await store.close();
  });

  also("what is closed, aborted or no signal is told by its code", async () => {
    const store = await open();
    const snapshot = await store.snapshot();
    await snapshot.close();
    await assert.rejects(snapshot.get("a"), fails("CLOSED", /snapshot is closed/));
    await assert.rejects(listOf(snapshot.keys()), fails("CLOSED", /snapshot is closed/));
    await assert.rejects(store.get("a", { signal: null }), fails("INVALID_ARGUMENT", /AbortSignal, not null/));
    const aborted = { signal: AbortSignal.abort(new Error("enough")) };
    await assert.rejects(store.snapshot(aborted), /enough/);
    assert.throws(() => store.export(aborted), /enough/);
    await assert.rejects(store.batch(new Array(2)), fails("INVALID_ARGUMENT", /operation 0/));
    await assert.rejects(store.sublevel("j", { valueEncoding: "json" }).put("a", 1n), fails("INVALID_ARGUMENT", /JSON cannot/));
    await store.close();
  });

  also("a sublevel is a part of its own, and cannot be left", async () => {
    const store = await open();
    const [users, posts] = [store.sublevel("users"), store.sublevel("posts", { valueEncoding: "json" })];
    await store.batch([{ type: "put", key: "a", value: "top" }, { type: "put", key: "~", value: "top" }]);
    await users.putMany([["a", "Ada"], ["b", "Bea"]]);
    await posts.put("a", { by: "a" });
    await users.sublevel("old").put("z", "Zoe");
    assert.deepEqual(await listOf(users.iterator({ lt: "c" })), [["!old!z", "Zoe"], ["a", "Ada"], ["b", "Bea"]]);
    assert.deepEqual(await listOf(users.iterator({ reverse: true, limit: 1 })), [["b", "Bea"]]);
    assert.deepEqual([await posts.get("a"), await users.count(), await users.count({ gte: "b" }), await store.count()], [{ by: "a" }, 3, 1, 6]);
    await users.clear({ gt: "a" });
    assert.deepEqual(await listOf(users.keys()), ["!old!z", "a"]);
    await users.clear();
    assert.deepEqual([await users.count(), await store.count(), await store.get("a")], [0, 3, "top"]);
    assert.throws(() => store.sublevel("a!b"), fails("INVALID_ARGUMENT", /without `!`/));
    await assert.rejects(users.put("k".repeat(65_530), ""), fails("INVALID_ARGUMENT", /with those of its sublevel/));
    await store.close();
    await assert.rejects(users.get("a"), fails("CLOSED", /closed/));
  });

  also("a snapshot stays as it was, whatever is written, flushed and cleared", async () => {
    const store = await open({ memtableBytes: 4_096 });
    for (let index = 100; index < 600; index += 1) await store.put(`k${index}`, "old");
    const before = await store.snapshot();
    const sublevel = before.sublevel("none");
    for (let index = 100; index < 600; index += 1) await store.put(`k${index}`, "new".repeat(20));
    await store.clear({ lt: "k300" });
    assert.deepEqual([await before.get("k100"), await before.has("k100"), await before.count(), await store.count()], ["old", true, 500, 300]);
    assert.ok((await listOf(before.values())).every((value) => value === "old"));
    assert.deepEqual([await sublevel.count(), await store.get("k300")], [0, "new".repeat(20)]);
    await before.close();
    await before.close();
    await store.close();
  });

  also("what has a time to live is gone after it, from the disk too", async (context) => {
    let aheadMs = 0;
    // It stands still between the steps, however long they take.
    const beganMs = Date.now();
    context.mock.method(Date, "now", () => beganMs + aheadMs);
    const store = await open({ memtableBytes: 4_096 });
    await store.put("soon", "x", { ttlMs: 60_000 });
    await store.batch([{ type: "put", key: "later", value: "y", ttlMs: 3_600_000 }, { type: "put", key: "never", value: "z" }]);
    await store.putMany(Array.from({ length: 200 }, (_, index) => [`t${index}`, "x"]), { ttlMs: 60_000 });
    assert.equal(await store.get("soon"), "x");
    assert.equal(await store.count(), 203);
    const before = await store.snapshot();
    aheadMs += 60_000;
    assert.deepEqual(await store.getMany(["soon", "later", "never"]), [undefined, "y", "z"]);
    assert.deepEqual([await store.has("soon"), await store.count(), await listOf(store.keys())], [false, 2, ["later", "never"]]);
    const lines = (await listOf(store.export())).join("").trim().split("\n").map((line) => JSON.parse(line));
    assert.deepEqual(lines.map(({ key, value }) => [key, value]), [["later", "y"], ["never", "z"]]);
    assert.ok(lines[0].expires_at_ms > Date.now() + 3_000_000 && lines[1].expires_at_ms === undefined);
    // What was there when a snapshot was made stays in it, also when the store has removed it.
    await store.putMany(Array.from({ length: 200 }, (_, index) => [`u${index}`, "u".repeat(1_000)]), { ttlMs: 1_000 });
    assert.deepEqual([await before.get("soon"), await before.count(), (await listOf(before.keys())).length], ["x", 203, 203]);
    await before.close();
    aheadMs += 1_000;
    // Later writes remove what is over: the same amount goes in again and again, and the store does not grow.
    for (let round = 0; round < 60; round += 1) {
      await store.putMany(Array.from({ length: 100 }, (_, index) => [`r${round}-${index}`, randomBytes(50).toString("hex")]), { ttlMs: 1_000 });
      aheadMs += 1_000;
    }
    for (let turn = 0; turn < 400; turn += 1) await store.put("busy", "b".repeat(1_000));
    await store.flush();
    await until("the tables have shrunk", async () => {
      aheadMs += 25; // The background rests between two passes, by this clock.
      return (await store.stats()).table_bytes.reduce((sum, bytes) => sum + bytes, 0) < 150_000;
    });
    await assert.rejects(store.put("k", "v", { ttlMs: 0 }), fails("INVALID_ARGUMENT", /`ttlMs` must be a whole number from 1/));
    await store.close();
  });

  also("a watcher is told each change of its range, once it is done", async () => {
    const store = await open();
    const changes = store.watch({ prefix: "a" });
    await store.put("b", "0");
    await store.batch([{ type: "put", key: "a1", value: "1" }, { type: "del", key: "a2" }, { type: "del", key: "b" }]);
    await store.clear({ gte: "b" });
    await store.clear();
    assert.deepEqual([(await changes.next()).value, (await changes.next()).value, (await changes.next()).value], [{ type: "put", key: "a1", value: "1" }, { type: "del", key: "a2" }, { type: "clear" }]);
    const next = changes.next();
    await store.put("a3", "3");
    assert.deepEqual((await next).value, { type: "put", key: "a3", value: "3" });
    assert.deepEqual(await changes.return(), { done: true, value: undefined });
    const stop = new AbortController();
    const stopped = store.watch({ signal: stop.signal });
    const waiting = stopped.next();
    stop.abort();
    await assert.rejects(waiting, { name: "AbortError" });
    assert.deepEqual(await stopped.next(), { done: true, value: undefined });
    // For one that nobody reads, the changes are not kept for ever.
    const slow = store.watch();
    for (let index = 0; index < 11; index += 1) await store.putMany(Array.from({ length: 1_000 }, (_, key) => [`${key}`, ""]));
    await store.put("after", "1");
    assert.deepEqual([(await slow.next()).value, (await slow.next()).value], [{ type: "reset" }, { type: "put", key: "after", value: "1" }]);
    const last = store.watch();
    await store.close();
    assert.deepEqual(await last.next(), { done: true, value: undefined });
  });

  also("updates of one key lose nothing, and one that fails changes nothing", async () => {
    const store = await open({ valueEncoding: "json" });
    const added = await Promise.all(Array.from({ length: 30 }, () => store.update("n", (old = 0) => old + 1)));
    assert.deepEqual(added, Array.from({ length: 30 }, (_, index) => index + 1));
    const seen = [];
    const doubled = await store.update("n", async (old) => {
      if (seen.push(old) === 1) await store.put("n", 100);
      return old * 2;
    });
    assert.deepEqual([doubled, seen], [200, [30, 100]]);
    await assert.rejects(store.update("n", () => assert.fail("no")), /no/);
    await assert.rejects(store.update("n", () => 1n), fails("INVALID_ARGUMENT", /JSON cannot/));
    await assert.rejects(store.update("n", 1), fails("INVALID_ARGUMENT", /needs a function/));
    await assert.rejects(store.update("n", () => 1, { signal: AbortSignal.abort() }), { name: "AbortError" });
    const [stop, sent] = [new AbortController(), new Uint8Array(1)];
    await assert.rejects(store.update("n", () => new Promise(() => stop.abort()), { signal: stop.signal }), { name: "AbortError" });
    structuredClone(sent, { transfer: [sent.buffer] });
    await assert.rejects(store.sublevel("raw", { keyEncoding: "bytes" }).update(sent, () => 1), fails("INVALID_ARGUMENT", /transferred/));
    assert.equal(await store.get("n"), 200);
    assert.deepEqual([await store.update("n", () => undefined), await store.has("n")], [undefined, false]);
    const raw = store.sublevel("raw", { valueEncoding: "bytes" });
    await raw.update("b", () => new Uint8Array([1]), { ttlMs: 3_600_000 });
    assert.match((await listOf(raw.export()))[0], /expires_at_ms/);
    assert.deepEqual(await raw.update("b", (old) => old.fill(2)), new Uint8Array([2]));
    await store.close();
  });

  const KINDS = {
    "a Buffer": (text) => Buffer.from(text),
    "an array of another realm": (text) => runInNewContext("Uint8Array").from(Buffer.from(text)),
    "a view into a larger buffer": (text) => new TextEncoder().encode(`<<${text}>>`).subarray(2, -2),
  };
  for (const [kind, bytesOf] of Object.entries(KINDS)) {
    also(`${kind} is not changed, and not read after the call`, async () => {
      const store = await open({ keyEncoding: "bytes", valueEncoding: "bytes" });
      const text = (bytes) => Buffer.from(bytes).toString();
      /** Makes a call, and overwrites its arguments as soon as it has returned. */
      const spoiling = (texts, call) => {
        const given = texts.map(bytesOf);
        const result = call(...given);
        assert.deepEqual(given.map(text), texts);
        for (const bytes of given) bytes.fill(0);
        return result;
      };
      const changes = spoiling(["user:"], (prefix) => store.watch({ prefix }));
      await spoiling(["user:1", "one"], (key, value) => store.put(key, value));
      await spoiling(["user:2", "two", "user;"], (key, value, other) => store.putMany([[key, value], [other, value]]));
      await spoiling(["user:2"], (key) => store.update(key, (old) => `${text(old)}!`));
      const { key, value } = (await changes.next()).value;
      assert.deepEqual([text(key), text(value)], ["user:1", "one"]);
      assert.deepEqual((await listOf(spoiling(["user:"], (prefix) => store.values({ prefix })))).map(text), ["one", "two!"]);
      assert.deepEqual((await listOf(spoiling(["user:2", "user;"], (gte, lt) => store.keys({ gte, lt })))).map(text), ["user:2"]);
      assert.equal(await spoiling(["user:"], (prefix) => store.count({ prefix })), 2);
      await spoiling(["user:"], (prefix) => store.clear({ prefix }));
      assert.deepEqual((await listOf(store.keys())).map(text), ["user;"]);
      await store.close();
    });
  }

  also("an aborted call fails with the signal's reason, and a write that had not begun is not done", async () => {
    const store = await open();
    const { signal } = AbortSignal.abort ? { signal: AbortSignal.abort() } : {};
    await assert.rejects(store.put("k", "v", { signal }), { name: "AbortError" });
    await assert.rejects(store.get("k", { signal }), { name: "AbortError" });
    await assert.rejects(store.clear({ signal }), { name: "AbortError" });
    assert.equal(await store.has("k"), false);
    const stop = new AbortController();
    await store.putMany([["a", "1"], ["b", "2"]]);
    await assert.rejects(async () => {
      for await (const _ of store.keys({ signal: stop.signal })) stop.abort(new Error("enough"));
    }, /enough/);
    await store.close();
  });
}

test("an iterator that nobody ends frees its tables", { skip: globalThis.gc === undefined && "needs --expose-gc" }, async () => {
  const name = join(root, "forgotten");
  const store = await Store.open({ name, storage: "file", memtableBytes: 4_096, durability: "memory" });
  const tables = () => readdirSync(name).filter((file) => file.endsWith(".sst")).length;
  const write = async () => {
    for (let index = 1_000; index < 2_000; index += 1) await store.put(`k${index}`, "x".repeat(50));
  };
  await write();
  await (async () => void (await store.iterator().next()))();
  for (let round = 0; round < 4; round += 1) await write();
  const kept = tables();
  for (const deadline = Date.now() + 60_000; tables() >= kept && Date.now() < deadline; ) {
    await pause(10);
    globalThis.gc();
  }
  assert.ok(tables() < kept, `${kept} tables, and still ${tables()}`);
  await store.close();
});
