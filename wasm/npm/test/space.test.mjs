/** The space of what was removed comes back, although nothing more is written. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Store } from "kvorum";
import { AS_EXPECTED, fillAndDelete } from "./filling.mjs";
import { watchSyncs } from "./slow-disk.mjs";
import { until } from "./until.mjs";

const root = fs.mkdtempSync(join(tmpdir(), "kvorum-space-"));
after(() => fs.rmSync(root, { recursive: true, force: true }));

const MEMTABLE_BYTES = 128 << 10;
const open = (name, storage = "file") => Store.open({ name: join(root, name), storage, memtableBytes: MEMTABLE_BYTES });
const LARGE = Array.from({ length: 60 }, (_, index) => `large ${index}`);
const SMALL = Array.from({ length: 1_500 }, (_, index) => `small ${index}`);

/** 1.2 MB in a few values, which no count of entries would notice among the many small ones. */
async function fill(store, options) {
  await store.putMany(SMALL.map((key) => [key, "stays"]));
  for (let at = 0; at < LARGE.length; at += 6) {
    await store.putMany(LARGE.slice(at, at + 6).map((key) => [key, Buffer.concat([Buffer.from("secret"), randomBytes(20_000)])]), options);
  }
}
async function storedBytes(store) {
  const { memtable_bytes, table_bytes } = await store.stats();
  return table_bytes.reduce((sum, bytes) => sum + bytes, memtable_bytes);
}
const contentOf = (name) => Buffer.concat(fs.readdirSync(join(root, name)).filter((file) => !file.startsWith("lock-")).map((file) => fs.readFileSync(join(root, name, file))));

// Side by side, for each waits for a timer of its store.
describe("without another call", { concurrency: true }, () => {
  const REMOVALS = {
    clear: (store) => fill(store).then(() => store.clear({ prefix: "large" })),
    del: (store) => fill(store).then(() => Promise.all(LARGE.map((key) => store.del(key)))),
    expiry: (store) => fill(store, { ttlMs: 1_500 }),
  };
  for (const storage of ["file", "memory"]) {
    for (const [how, remove] of Object.entries(REMOVALS)) {
      test(`${storage}: space comes back after ${how}`, async () => {
        const store = await open(how, storage);
        await remove(store);
        // Less than a quarter of the store, or than 64 KiB, may stay.
        await until("the space is back", async () => (await storedBytes(store)) < 150_000);
        await until("all is removed", async () => (await store.count()) === SMALL.length);
        await store.close();
      });
    }
  }

  test("what expired while the store was closed goes after it is opened", async () => {
    const before = await open("reopened");
    await fill(before, { ttlMs: 1_500 });
    await before.close();
    const store = await open("reopened");
    await until("the space is back", async () => (await storedBytes(store)) < 150_000);
    await store.close();
  });
});

test("writes remove what has expired also while flushes are behind", async (context) => {
  let nowMs = Date.now();
  context.mock.method(Date, "now", () => nowMs);
  const syncs = watchSyncs((file) => pause(fs.fstatSync(file).isDirectory() ? 10 : 0));
  context.after(syncs.end);
  const store = await Store.open({ name: join(root, "behind"), storage: "file", memtableBytes: 4_096 });
  // Each batch fills a memtable, so the engine is behind after every write. The background never gets its turn.
  for (let round = 0; round < 120; round += 1) {
    await store.putMany(Array.from({ length: 20 }, (_, index) => [`${round} ${index}`, randomBytes(500)]), { ttlMs: 1_000 });
    nowMs += 1_000;
  }
  // With the clock set back, a count includes what has expired and is still stored.
  nowMs -= 120_000;
  assert.ok((await store.count()) < 20 * 40, `${await store.count()} of 2,400 keys are left`);
  await store.close();
});

for (const syncMs of [0, 10]) {
  test(`close gives back the space of a clear, with syncs of ${syncMs} ms`, async (context) => {
    context.after(watchSyncs(() => pause(syncMs)).end);
    const name = `closed ${syncMs}`;
    const store = await open(name);
    await fill(store);
    await store.clear();
    await store.close();
    assert.deepEqual(fs.readdirSync(join(root, name)).filter((file) => file.endsWith(".sst")), []);
    // The manifest and up to three log segments are allocated ahead, each as large as a memtable. `CURRENT` has a few bytes.
    assert.ok(contentOf(name).length <= 4 * MEMTABLE_BYTES + 1_024);
    assert.ok(!contentOf(name).includes("secret"));
  });
}

test("on a full disk keys can be deleted, also after the store was opened again, and that makes room", async (context) => {
  const [name, { writeSync }] = [join(root, "brim"), fs];
  const used = () => fs.readdirSync(name).reduce((sum, file) => sum + fs.statSync(join(name, file)).size, 0);
  context.after(() => (fs.writeSync = writeSync));
  fs.writeSync = (file, bytes, from, length, at) => {
    const growth = at === undefined ? 0 : at + length - fs.fstatSync(file).size;
    if (growth > 0 && used() + growth > 24 << 20) throw Object.assign(new Error("ENOSPC"), { code: "ENOSPC" });
    return writeSync(file, bytes, from, length, at);
  };
  assert.deepEqual(await fillAndDelete(() => Store.open({ name, storage: "file", durability: "interval", memtableBytes: 1 << 20 })), AS_EXPECTED);
});

test("compact removes replaced values from tables and log, and keeps all else, also for a snapshot", async () => {
  const store = await open("compacted");
  await fill(store);
  await store.putMany(LARGE.map((key) => [key, "new"]));
  const snapshot = await store.snapshot();
  assert.ok(contentOf("compacted").includes("secret"));
  await store.compact();
  const count = SMALL.length + LARGE.length;
  assert.deepEqual([await store.count(), await snapshot.count()], [count, count]);
  await snapshot.close();
  assert.ok((await storedBytes(store)) < 50_000);
  assert.ok(!contentOf("compacted").includes("secret"));
  await store.put("later", "yes");
  await store.close();
  const again = await open("compacted");
  assert.equal(await again.count(), count + 1);
  await again.close();
});
