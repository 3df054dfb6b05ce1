/** A store in a Node server: its syncs are shared, and are done in another thread. */
import assert from "node:assert/strict";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Store } from "kvorum";
import { serveClients, watchSyncs } from "./slow-disk.mjs";
import { until } from "./until.mjs";

const root = fs.mkdtempSync(join(tmpdir(), "kvorum-server-"));
after(() => fs.rmSync(root, { recursive: true, force: true }));
const open = (name, options) => Store.open({ name: join(root, name), storage: "file", valueEncoding: "utf8", ...options });

test("50 clients with one put for each request need at most one sync for 10 puts", async (context) => {
  const store = await open("shared");
  let [begun, waiting] = [0, 0];
  // A sync takes 50 ms, and on a busy machine until most of the clients that were answered have come back.
  const syncs = watchSyncs(() => pause(50).then(() => until("the clients are back", () => waiting >= 40 || begun === 500)));
  context.after(syncs.end);
  await serveClients({ clients: 50, requests: 500 }, async () => {
    waiting += 1;
    await store.put(`key ${(begun += 1)}`, "value");
    waiting -= 1;
  });
  assert.ok(syncs.background <= 50, `${syncs.background} syncs`);
  assert.deepEqual([syncs.blocking, await store.count()], [0, 500]);
  await store.close();
});

test("a write is acknowledged and told only by a sync that began after it", async (context) => {
  const store = await open("ordered");
  await store.compact(); // So that all syncs below are those of the log.
  const held = [];
  context.after(watchSyncs(() => new Promise((release) => held.push(release))).end);
  const [done, changes] = [[], store.watch()];
  const put = (key) => store.put(key, "v").then(() => done.push(key));
  const told = changes.next().then(() => done.push("told"));
  const first = put("first");
  await until("a sync has begun", () => held.length > 0);
  const second = put("second");
  assert.deepEqual([await store.get("second"), done], ["v", []]);
  await until("the first is done", () => done.includes("first") || void held.shift()?.());
  await Promise.all([first, told]);
  assert.ok(!done.includes("second"));
  await until("the second is done", () => done.includes("second") || void held.shift()?.());
  await second;
  const closed = store.close().then(() => done.push("closed"));
  await until("it is closed", () => done.includes("closed") || void held.shift()?.());
  await closed;
});

for (const durability of ["always", "interval"]) {
  test(`flushes and compactions do not sync in this thread, and calls keep their order behind them, durability ${durability}`, async (context) => {
    const store = await open(`behind-${durability}`, { durability, memtableBytes: 2_048 });
    const syncs = watchSyncs(async () => {});
    context.after(syncs.end);
    // In one turn, and far more than the memtables that may wait for their flush.
    const [calls, expected] = [[], []];
    for (let number = 0; number < 200; number += 1) {
      const value = `${number} `.repeat(60);
      calls.push(store.put(`key ${number % 50}`, value), store.get(`key ${number % 50}`));
      expected.push(undefined, value);
    }
    assert.deepEqual(await Promise.all(calls), expected);
    await until("tables were merged", async () => (await store.stats()).compactions > 0);
    await store.flush();
    assert.equal(syncs.blocking, 0);
    await store.close();
  });
}

test("a loop of writes that wait for no sync lets timers run", async () => {
  const store = await open("loop", { durability: "memory", memtableBytes: 1 << 30 });
  let hasRun = false;
  setTimeout(() => (hasRun = true));
  for (let turn = 0; turn < 1e6 && !hasRun; turn += 1) await store.put("k", "v");
  assert.ok(hasRun);
  await store.close();
});

test("writes do not wait for timers that a test has replaced", async (context) => {
  context.mock.timers.enable({ apis: ["setImmediate", "setTimeout", "setInterval"] });
  const store = await open("mocked");
  await store.put("k", "v");
  await store.close();
});

test("after a failed sync of a table no write is taken, and nothing acknowledged is lost", async (context) => {
  const store = await open("failed", { memtableBytes: 1_024 });
  const isTable = (file) => fs.readdirSync(join(root, "failed")).some((name) => name.endsWith(".sst") && fs.statSync(join(root, "failed", name)).ino === fs.fstatSync(file).ino);
  const syncs = watchSyncs(async (file) => {
    if (isTable(file)) throw Object.assign(new Error("EIO"), { code: "EIO", errno: -5 });
  });
  context.after(syncs.end);
  await store.put("k", "v".repeat(2_000));
  await until("the flush has failed", async () => (await store.stats()).refusing !== undefined);
  await assert.rejects(store.put("later", "?"), { code: "NOT_DONE", message: /close the store and open it again/ });
  assert.deepEqual((await store.stats()).flushes, 0);
  syncs.end();
  await store.close();
  const again = await open("failed");
  assert.deepEqual(await again.getMany(["k", "later"]), ["v".repeat(2_000), undefined]);
  await again.close();
});
