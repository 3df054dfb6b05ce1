/**
 * Stores in Chromium's private file system: tabs that share one, tabs and workers that are killed in the middle of writes, a
 * quota that is full, a page that may not store anything. `KILLS=500` for more kills.
 *
 *   node test/opfs.mjs [folder of the package]
 */
import assert from "node:assert/strict";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, afterEach } from "node:test";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { PATIENCE_MS, QUIET, executable } from "./chromium.mjs";
import { AS_EXPECTED } from "./filling.mjs";
import { it, matrix } from "./matrix.mjs";
import { randomOf } from "./random.mjs";
import { serve } from "./serve.mjs";

const KILLS = { short: [Number(process.env.KILLS ?? 6)], long: [Number(process.env.KILLS ?? 40)] };
const folder = process.argv[2] ?? fileURLToPath(new URL("..", import.meta.url));
const PAGES = {
  "/": "<!doctype html><title>kvorum</title><script type=module src=/page.js></script>",
  "/ledger.js": await readFile(new URL("ledger.mjs", import.meta.url), "utf8"),
  "/filling.js": await readFile(new URL("filling.mjs", import.meta.url), "utf8"),
  "/page.js": `
    import { batchOf, lastWhole } from "/ledger.js";
    // The workers that the package starts, so that a test can kill them.
    globalThis.workers = [];
    globalThis.Worker = class extends Worker { constructor(...args) { super(...args); workers.push(this); } };
    const { Store } = await import("/kvorum/index.js");
    const text = (bytes) => (bytes === undefined ? null : new TextDecoder().decode(bytes));
    globalThis.open = async (name, options) => { globalThis.store = await Store.open({ name, storage: "opfs", ...options }); return store.storage; };
    globalThis.destroy = (name) => Store.destroy(name);
    globalThis.get = async (key) => text(await store.get(key));
    globalThis.told = (promise) => promise.then((value) => value ?? "done", ({ code, message, retryable }) => ({ code, message, retryable }));
    globalThis.last = lastWhole;
    globalThis.acknowledged = 0;
    /** Writes until something fails, and says what. */
    globalThis.write = async (from) => {
      globalThis.isStopped = false;
      for (let number = from; !isStopped; number += 1) {
        try { await store.batch(batchOf(number)); } catch (error) { return { acknowledged, code: error.code, message: error.message }; }
        acknowledged = number;
      }
      return { acknowledged, code: null };
    };
    globalThis.isReady = true;`,
};

const profile = await mkdtemp(join(tmpdir(), "kvorum-opfs-"));
const site = await serve(folder, PAGES);
// A host that is not this machine's own, as the browser sees it: pages from there are no secure context.
const args = [...QUIET, "--host-resolver-rules=MAP kvorum.test 127.0.0.1"];
const browser = await chromium.launchPersistentContext(profile, { executablePath: executable(), headless: true, args });
browser.setDefaultTimeout(PATIENCE_MS);
after(async () => {
  await browser.close();
  await site.close();
  await rm(profile, { recursive: true, force: true });
});

const complaints = [];
afterEach(() => assert.deepEqual(complaints.splice(0).filter((text) => !text.includes("favicon")), []));

async function tab(address = site.address, context = browser) {
  const page = await context.newPage();
  page.on("console", (message) => message.type() === "error" && complaints.push(message.text()));
  page.on("pageerror", (error) => complaints.push(String(error)));
  await page.goto(address);
  await page.waitForFunction(() => globalThis.isReady);
  return page;
}

it("what was written is there after the store was closed, and after the page was left without closing it", async () => {
  const page = await tab();
  assert.equal(await page.evaluate(() => open("kept", { memtableBytes: 16_384 })), "opfs");
  await page.evaluate(async () => {
    await Promise.all(Array.from({ length: 2_000 }, (_, index) => store.put(`key ${index}`, `value ${index}`)));
    await store.close();
    await open("kept");
    await store.put("later", "yes");
  });
  await page.reload();
  await page.waitForFunction(() => globalThis.isReady);
  const found = await page.evaluate(async () => {
    await open("kept", { storage: "auto" });
    let count = 0;
    for await (const [key, value] of store.iterator({ prefix: "key " })) count += new TextDecoder().decode(key).slice(4) === new TextDecoder().decode(value).slice(6);
    return [count, await get("later"), store.storage];
  });
  assert.deepEqual(found, [2_000, "yes", "opfs"]);
  await page.close();
});

it("a buffer may be used again as soon as a call has returned", async () => {
  const page = await tab();
  const found = await page.evaluate(async () => {
    await open("reused");
    const [key, value, puts] = [new Uint8Array(1), new Uint8Array(1), []];
    for (let number = 0; number < 5; number += 1) {
      key[0] = value[0] = number;
      puts.push(store.put(key, value));
    }
    await Promise.all(puts);
    const entries = [];
    for await (const [key, value] of store.iterator()) entries.push([key[0], value[0]]);
    await store.close();
    return entries;
  });
  assert.deepEqual(found, [0, 1, 2, 3, 4].map((number) => [number, number]));
  await page.close();
});

it("tabs share a store, and another one leads when the first is closed", async () => {
  const [one, two, three] = [await tab(), await tab(), await tab()];
  for (const page of [one, two, three]) await page.evaluate(() => open("shared"));
  await one.evaluate(() => store.put("from", "one"));
  assert.equal(await two.evaluate(() => get("from")), "one");
  await two.evaluate(() => store.put("from", "two"));
  assert.equal(await three.evaluate(() => get("from")), "two");
  // A close is orderly: nothing that others ask meanwhile fails.
  const asked = three.evaluate(async () => {
    for (let index = 0; index < 300; index += 1) await store.put(`during ${index}`, "x");
    return "done";
  });
  await one.evaluate(() => store.close());
  assert.equal(await asked, "done");
  await one.close();
  assert.equal(await two.evaluate(() => get("during 299")), "x");
  await two.close({ runBeforeUnload: false });
  assert.equal(await three.evaluate(() => get("from")), "two");
  await three.close();
});

it("sublevels, snapshots and watchers work through another tab's worker, and say so when it is gone", async () => {
  const [leader, page] = [await tab(), await tab()];
  for (const one of [leader, page]) await one.evaluate(() => open("face", { keyEncoding: "utf8", valueEncoding: "json" }));
  const before = await page.evaluate(async () => {
    const users = (globalThis.users = store.sublevel("users"));
    globalThis.changes = users.watch();
    await users.putMany([["a", 1], ["b", { c: [2] }]]);
    globalThis.past = await store.snapshot();
    await users.clear({ lt: "b" });
    await users.put("soon", 0, { ttlMs: 1 });
    await new Promise((done) => setTimeout(done, 5));
    const listed = [];
    for await (const entry of users.iterator({ reverse: true })) listed.push(entry);
    return [listed, await users.count(), await past.count(), await past.sublevel("users").get("a")];
  });
  assert.deepEqual(before, [[["b", { c: [2] }]], 1, 2, 1]);
  await leader.evaluate(() => store.sublevel("users").put("other tab", true));
  const told = await page.evaluate(async () => {
    const all = [];
    for await (const change of changes) if (all.push(change) === 5) break;
    return all;
  });
  assert.deepEqual(told.at(-1), { type: "put", key: "other tab", value: true });
  assert.deepEqual(told.map(({ type }) => type), ["put", "put", "clear", "put", "put"]);

  await page.evaluate(() => void (globalThis.missed = told(users.watch().next())));
  await page.evaluate(() => users.get("b"));
  await leader.close({ runBeforeUnload: false });
  const [watched, read] = await page.evaluate(async () => [await missed, await told(past.count())]);
  assert.deepEqual([watched.value, read.code, read.retryable], [{ type: "reset" }, "NOT_DONE", true]);
  assert.equal(await page.evaluate(() => users.count()), 2);
  await page.close();
});

matrix(KILLS, (kills) => `${kills} kills of the tab or the worker that leads lose no acknowledged batch and leave none in part`, async (kills) => {
  const random = randomOf(5);
  let writer = await tab();
  const reader = await tab();
  await writer.evaluate(() => open("ledger", { memtableBytes: 16_384 }));
  await reader.evaluate(() => open("ledger", { memtableBytes: 16_384 }));
  let last = 0;
  const codes = {};
  for (let kill = 0; kill < kills; kill += 1) {
    const writing = writer.evaluate((from) => write(from), last + 1).catch(() => null);
    // By its progress, which no slow machine lessens; the kill then meets any point of a later batch.
    const goal = last + random.below(random.pick([2, 10, 30]));
    await writer.waitForFunction((goal) => acknowledged >= goal, goal > last ? goal : 0, { polling: 5 });
    let acknowledged;
    if (random.chance(1, 4)) {
      // The whole tab, at any point; the reader leads or goes on to lead.
      acknowledged = await writer.evaluate(() => acknowledged);
      await writer.close({ runBeforeUnload: false });
      await writing;
      writer = await tab();
      // The death of a process alone loses nothing, whatever the durability.
      const durability = random.pick(["always", "interval", "memory"]);
      await writer.evaluate((durability) => open("ledger", { durability, memtableBytes: 16_384 }), durability);
    } else {
      // Both workers: one of them leads.
      for (const page of [writer, reader]) await page.evaluate(() => workers.at(-1).terminate());
      await writer.evaluate(() => void (isStopped = true));
      const end = await writing;
      assert.equal(end.code, null, end.message);
      ({ acknowledged } = end);
    }
    last = await reader.evaluate((acknowledged) => last(store, acknowledged), acknowledged);
  }
  assert.ok(last > kills, `only ${last} batches were written`);
  for (const page of [writer, reader]) await page.close();
});

it("a full quota is told with what to do, and heals", async () => {
  const page = await tab();
  await page.evaluate(() => open("full", { memtableBytes: 65_536 }));
  await page.evaluate(() => store.put("before", "1"));
  const devtools = await browser.newCDPSession(page);
  const origin = new URL(site.address).origin;
  await devtools.send("Storage.overrideQuotaForOrigin", { origin, quotaSize: 1 });
  const refused = await page.evaluate(async () => {
    for (let index = 0; index < 400; index += 1) {
      const error = await told(store.put(`big ${index}`, "x".repeat(10_000)));
      if (error.code === "STORAGE_FULL") return error;
    }
    return null;
  });
  assert.ok(refused?.retryable, "it is refused");
  assert.match(refused.message, /free some space and try again/);
  assert.equal(await page.evaluate(() => get("before")), "1");
  await devtools.send("Storage.overrideQuotaForOrigin", { origin });
  assert.equal(await page.evaluate(() => told(store.put("after", "2"))), "done");
  await page.evaluate(async () => {
    await store.close();
    await open("full");
  });
  assert.deepEqual(await page.evaluate(async () => [await get("before"), await get("after")]), ["1", "2"]);
  await page.close();
});

// A site of its own, so that the stores of other tests do not count.
const OTHER_SITE = site.address.replace("127.0.0.1", "localhost");
const QUOTAS = {
  short: [{ mebibytes: 40, pauses: [] }, { mebibytes: 40, pauses: [1, 2, 20] }],
  long: [36, 48, 60].map((mebibytes) => ({ mebibytes, pauses: [1, 2, 3, 5, 20, 40] })),
};
const nameOf = ({ mebibytes, pauses }) => `at a full quota of ${mebibytes} MiB, deleting with ${pauses.length} pauses makes room, also after the store was opened again`;
matrix(QUOTAS, nameOf, async ({ mebibytes, pauses }) => {
  const page = await tab(OTHER_SITE);
  await (await browser.newCDPSession(page)).send("Storage.overrideQuotaForOrigin", { origin: OTHER_SITE, quotaSize: mebibytes << 20 });
  const outcomes = await page.evaluate(async (pauses) => {
    const { fillAndDelete } = await import("/filling.js");
    const reopen = () => open("brim", { memtableBytes: 1 << 20, durability: "interval" }).then(() => store);
    return fillAndDelete(reopen, pauses).finally(() => destroy("brim"));
  }, pauses);
  assert.deepEqual(outcomes, AS_EXPECTED);
  await page.close();
});

const PRIVATE_QUOTAS = { short: [8, 20], long: [14, 32, 60] };
matrix(PRIVATE_QUOTAS, (mebibytes) => `in a private window with a quota of ${mebibytes} MiB, clear() makes room again and again`, async (mebibytes) => {
  const context = await browser.browser().newContext();
  context.setDefaultTimeout(PATIENCE_MS);
  const page = await tab(site.address, context);
  await (await context.newCDPSession(page)).send("Storage.overrideQuotaForOrigin", { origin: site.address, quotaSize: mebibytes << 20 });
  await page.evaluate(() => open("private"));
  for (let round = 0; round < 3; round += 1) {
    const outcomes = await page.evaluate(async () => {
      let last = "done";
      for (let index = 0; last === "done" && index < 2_000; index += 1) last = await told(store.put(`${index}`, crypto.getRandomValues(new Uint8Array(60_000))));
      return [last.code, await told(store.clear()), await told(store.put("after", "1")), await store.count()];
    });
    assert.deepEqual(outcomes, ["STORAGE_FULL", "done", "done", 1], `round ${round}`);
  }
  await context.close();
});

it("the space of removed files goes back to the quota while the store is open", async () => {
  const page = await tab(OTHER_SITE);
  await (await browser.newCDPSession(page)).send("Storage.overrideQuotaForOrigin", { origin: OTHER_SITE });
  const [full, emptied] = await page.evaluate(async () => {
    const usage = async () => (await navigator.storage.estimate()).usage;
    await open("emptied", { memtableBytes: 1 << 20 });
    for (let index = 0; index < 300; index += 1) await store.put(`${index}`, crypto.getRandomValues(new Uint8Array(50_000)));
    const full = await usage();
    await store.clear();
    await store.compact();
    const emptied = await usage();
    await store.close();
    await destroy("emptied");
    return [full, emptied];
  });
  assert.ok(emptied < full / 2, `${emptied} of ${full} bytes are still counted`);
  await page.close();
});

it("a page that may not store anything is told so, and gets no store in memory instead", async () => {
  const insecure = await tab(site.address.replace("127.0.0.1", "kvorum.test"));
  // As a browser does that keeps no data of this site.
  const denied = await tab();
  await denied.evaluate(() => {
    navigator.storage.getDirectory = () => Promise.reject(new DOMException("Storage directory access is denied.", "SecurityError"));
  });
  for (const [page, pattern] of [[insecure, /https/], [denied, /allow it in the browser's settings/]]) {
    for (const storage of ["opfs", "auto"]) {
      const { code, message } = await page.evaluate((storage) => told(open("none", { storage })), storage);
      assert.equal(code, "STORAGE_UNAVAILABLE", message);
      assert.match(message, pattern);
    }
    await page.close();
  }
});
