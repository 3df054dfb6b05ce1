/**
 * Tabs that share a store while they come and go, are hidden, frozen and killed; a site whose data is cleared. `SEED=7 STEPS=300`
 * for a longer run of the random test.
 *
 *   node test/tabs.mjs [folder of the package]
 */
/* global app -- of tabs-page.mjs, in the functions that run in a page */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import process from "node:process";
import { after, afterEach } from "node:test";
import { fileURLToPath } from "node:url";
import { Browser } from "./devtools.mjs";
import { it, matrix } from "./matrix.mjs";
import { randomOf } from "./random.mjs";
import { serve } from "./serve.mjs";
import { until } from "./until.mjs";

const SEED = Number(process.env.SEED ?? 1);
const STEPS = { short: [Number(process.env.STEPS ?? 12)], long: [Number(process.env.STEPS ?? 30)] };
const ONLY_LONG = { long: [null] };
const folder = process.argv[2] ?? fileURLToPath(new URL("..", import.meta.url));

const site = await serve(folder, {
  "/": "<!doctype html><title>tabs</title><script type=module src=/page.js></script>",
  "/page.js": await readFile(new URL("tabs-page.mjs", import.meta.url), "utf8"),
  "/logout": "",
  // A worker whose site is cleared at the worst moment: after it has looked at its files.
  "/unlucky.js": `
    import "/kvorum/lib/worker.js";
    const { close } = FileSystemSyncAccessHandle.prototype;
    let isUnlucky = false;
    addEventListener("message", ({ data }) => (isUnlucky ||= data.isUnlucky));
    FileSystemSyncAccessHandle.prototype.close = function () {
      if (isUnlucky) {
        const request = new XMLHttpRequest();
        request.open("GET", "/logout", false);
        request.send();
      }
      close.call(this);
    };`,
  // A worker that is in a long call when its tab is frozen.
  "/busy.js": `
    import "/kvorum/lib/worker.js";
    const deliver = onmessage;
    onmessage = (event) => {
      while (event.data.wishes?.suspend);
      deliver(event);
    };`,
  "/service.js": `
    import { Store } from "/kvorum/index.js";
    const visit = async () => {
      const store = await Store.open({ name: "served", storage: "opfs", valueEncoding: "json" });
      return store.update("visits", (old = 0) => old + 1).finally(() => store.close());
    };
    onmessage = (event) => event.waitUntil(visit().catch((error) => error.code + " " + error.message).then((told) => event.ports[0].postMessage(told)));`,
});
const browser = await Browser.launch();
const tabs = new Set();
after(async () => {
  await browser.close();
  await site.close();
});
afterEach(async () => {
  site.files.areGone = false;
  for (const tab of tabs) await tab.close().catch(() => {}); // The test has closed it.
  tabs.clear();
  assert.deepEqual(browser.complaints.splice(0), []);
});

/** @param {string} [name] of the store that it opens */
async function newTab(name, options = {}) {
  const tab = await browser.tab(site.address);
  tabs.add(tab);
  if (name !== undefined) await tab.run((name, options) => app.open(name, options), name, options);
  return tab;
}
const leads = (tab) => until("the tab leads", () => tab.run(() => app.isLeading()));

matrix(STEPS, (steps) => `four tabs write, update and watch through ${steps} closings, reloads, freezes and kills, seed ${SEED}`, async (steps) => {
  const random = randomOf(SEED);
  /** By writer: what was acknowledged when it was last seen, and whether that is all that it has done. */
  const writers = new Map();
  const begin = async (tab) => {
    const writer = `w${writers.size}`;
    writers.set(writer, { updates: 0, batches: 0, isExact: false });
    const options = { memtableBytes: 65_536, durability: random.pick(["always", "interval", "memory"]) };
    await tab.run((options, writer) => app.open("random", options).then(app.mirror).then(() => app.work(writer)), options, writer);
    return { tab, writer, isFrozen: false };
  };
  const look = async ({ tab, writer }, isExact = false) => {
    const [acknowledged, problems] = await tab.run(() => [app.acknowledged, app.problems]);
    assert.deepEqual(problems, [], writer);
    writers.set(writer, { ...acknowledged, isExact });
    return acknowledged;
  };
  const resume = async (one) => {
    await one.tab.resume();
    one.isFrozen = false;
  };
  const open = [];
  while (open.length < 4) open.push(await begin(await newTab()));

  for (let step = 0; step < steps; step += 1) {
    // Half of the faults meet the leader.
    let at = random.below(open.length);
    if (random.chance(1, 2)) for (const [index, { tab, isFrozen }] of open.entries()) if (!isFrozen && (await tab.run(() => app.isLeading()))) at = index;
    const one = open[at];
    const fault = random.pick(["close", "kill", "reload", "close the store", "freeze", "freeze", "show", "kill the worker"]);
    if (one.isFrozen && fault !== "close") {
      await resume(one);
    } else if (fault === "freeze") {
      await one.tab.freeze();
      one.isFrozen = true;
    } else if (fault === "show") {
      await one.tab.show();
    } else if (fault === "kill the worker") {
      await one.tab.run(() => void (app.isLeading() && app.workers.at(-1).terminate()));
    } else {
      if (fault === "close the store") await one.tab.run(() => app.stop().then(() => app.store.close()));
      if (!one.isFrozen) await look(one, fault === "close the store");
      await (fault === "close" ? one.tab.close() : fault === "kill" ? one.tab.kill() : one.tab.reload());
      open[at] = await begin(fault === "close" || fault === "kill" ? await newTab() : one.tab);
    }
    // No call hangs: one of the tabs that are awake gets further with both of its loops.
    const awake = open.filter(({ isFrozen }) => !isFrozen);
    if (awake.length === 0) continue;
    const witness = random.pick(awake);
    const before = await look(witness);
    await until(`${witness.writer} goes on after step ${step}, ${fault}`, async () => {
      const now = await look(witness);
      return now.updates > before.updates && now.batches > before.batches;
    });
  }

  for (const one of open) if (one.isFrozen) await resume(one);
  await Promise.all(open.map(({ tab }) => tab.run(() => app.stop())));
  for (const one of open) await look(one, true);
  const stored = new Map(await open[0].tab.run(() => app.entries()));
  const { total, ...shares } = stored.get("counter");
  assert.equal(total, Object.values(shares).reduce((sum, share) => sum + share));
  for (const [writer, { updates, batches, isExact }] of writers) {
    const found = { updates: shares[writer] ?? 0, batches: stored.get(`last:${writer}`) ?? 0 };
    if (isExact) assert.deepEqual(found, { updates, batches }, writer);
    else assert.ok(found.updates >= updates && found.batches >= batches, `${writer} has lost writes`);
    const lines = [...stored.keys()].filter((key) => key.startsWith(`line:${writer}:`)).map((key) => Number(key.split(":")[2]));
    assert.deepEqual(lines.sort((one, other) => one - other), [-2, -1, 0].map((back) => found.batches + back).filter((line) => line > 0), writer);
  }
  await open[0].tab.run(() => app.store.put("~end", true));
  for (const { tab, writer } of open) {
    await until(`the watch of ${writer} has seen the end`, () => tab.run(() => app.copy.has("~end")));
    assert.deepEqual(new Map(await tab.run(() => [...app.copy])), new Map([...stored, ["~end", true]]), writer);
  }
});

it("a hidden leader hands over, but not while a snapshot is open; a write whose answer was lost is not done twice", async () => {
  const first = await newTab("handed");
  await first.run(async () => {
    await app.mirror();
    app.snapshot = await app.store.snapshot();
  });
  const second = await newTab("handed");
  await second.run(() => app.store.put("a", 1));
  assert.deepEqual(await first.run(async () => [app.isLeading(), await app.snapshot.count()]), [true, 0]);
  await first.run(() => app.snapshot.close());
  await leads(second);
  await second.run(() => app.store.put("b", 2));
  await until("the watch has gone on", () => first.run(() => app.copy.get("b") === 2 && app.resets === 1));

  // The answer is dropped, and the worker that has given it is killed.
  const visits = await second.run(async () => {
    const worker = app.workers.at(-1);
    const deliver = worker.onmessage;
    let wasKilled = false;
    worker.onmessage = (event) => {
      wasKilled ||= event.data.answers?.some(([, result]) => result?.isDone) === true;
      if (wasKilled) worker.terminate();
      else deliver(event);
    };
    await app.store.update("visits", (old = 0) => old + 1);
    return [await app.store.get("visits"), wasKilled];
  });
  assert.deepEqual(visits, [1, true]);

  // A tab goes while large writes of it are under way.
  await second.run(() => void (app.isDeaf = true));
  await second.show();
  await leads(second);
  await first.run(() => Promise.race(Array.from({ length: 10 }, (_, index) => app.store.put(`photo ${index}`, "x".repeat(1e6)))));
  await first.close();
  assert.equal(await second.run(() => app.store.get("a")), 1);
});

const countVisit = (tab) => tab.run(() => app.store.update("visits", (old = 0) => old + 1));

it("without the site's files, a tab that has never led takes over, and goes on after each freeze", async () => {
  const first = await newTab("offline");
  await first.run(() => void (app.isDeaf = true));
  const second = await newTab("offline");
  site.files.areGone = true;
  assert.equal(await countVisit(first), 1);
  await first.close();
  for (const visits of [2, 3, 4]) {
    assert.equal(await countVisit(second), visits);
    await second.freeze();
    await second.resume();
  }
  assert.equal(await second.run(() => app.outcome(app.store.close())), "done");
});

it("a leader that is frozen before it has closed the store does not block other tabs", async () => {
  const first = await newTab("busy", { worker: "/busy.js" });
  assert.equal(await countVisit(first), 1);
  await first.freeze();
  const second = await newTab("busy");
  assert.equal(await countVisit(second), 2);
  await first.resume();
  await second.close();
  assert.equal(await countVisit(first), 3);
});

it("after the site's data is cleared nothing is acknowledged, and the same page can begin anew", async () => {
  const [first, second] = [await newTab("cleared"), await newTab("cleared")];
  await first.run(() => app.mirror().then(() => app.store.put("old", 1)));
  await leads(second);
  const outcomes = await second.run(async () => {
    await fetch("/logout");
    return [await app.outcome(app.store.put("new", 1)), await app.outcome(app.store.get("old")), await app.outcome(app.store.close())];
  });
  assert.deepEqual(outcomes, ["STORAGE_REMOVED", "STORAGE_REMOVED", "done"]);
  await until("the other tab's watch has ended", () => first.run(() => app.problems.includes("watch: STORAGE_REMOVED")));
  for (const tab of [first, second]) await tab.run(() => app.open("cleared").then(() => app.store.update("visits", (old = 0) => old + 1)));
  assert.deepEqual(await first.run(() => app.entries()), [["visits", 2]]);

  await second.run(() => app.Store.destroy("cleared"));
  assert.equal(await first.run(() => app.outcome(app.store.put("late", 1))), "STORAGE_REMOVED");
  const left = await second.run(async () => Array.fromAsync((await (await navigator.storage.getDirectory()).getDirectoryHandle("kvorum")).keys()));
  assert.deepEqual(left, []);
  assert.deepEqual(await first.run(() => app.open("cleared").then(app.entries)), []);
});

it("a store can be closed and destroyed right after the site's data was cleared", async () => {
  const tab = await newTab("logged out");
  const outcomes = await tab.run(async () => {
    await app.store.put("old", 1);
    await fetch("/logout");
    return [await app.outcome(app.store.close()), await app.outcome(app.Store.destroy("logged out"))];
  });
  assert.deepEqual(outcomes, ["done", "done"]);
});

it("calls end although the site's data is cleared just as the worker closes a file", async () => {
  for (const [call, expected] of [["close", "done"], ["compact", "STORAGE_REMOVED"]]) {
    const tab = await newTab(`unlucky ${call}`, { worker: "/unlucky.js" });
    const outcome = await tab.run(async (call) => {
      await app.store.put("old", 1).then(() => app.store.compact()).then(() => app.store.put("old", 2));
      app.workers.at(-1).postMessage({ isUnlucky: true });
      return app.outcome(app.store[call]());
    }, call);
    assert.equal(outcome, expected);
  }
});

it("a service worker follows a page's leader, and says what to do if there is none", async () => {
  const tab = await newTab();
  const visit = async () => {
    await navigator.serviceWorker.register("/service.js", { type: "module", scope: "/elsewhere/" }).then(async (registration) => {
      while (registration.active === null) await new Promise((done) => setTimeout(done, 20));
      app.service = registration.active;
    });
    const { port1, port2 } = new MessageChannel();
    app.service.postMessage(null, [port2]);
    return new Promise((done) => (port1.onmessage = ({ data }) => done(data)));
  };
  assert.match(await tab.run(visit), /^STORAGE_UNAVAILABLE a service worker .* open it in a page first/);
  await tab.run(() => app.open("served").then(() => app.store.put("visits", 1)));
  assert.equal(await tab.run(visit), 2);
});

// It has to wait for the package's own limit.
matrix(ONLY_LONG, () => "a leader that is suspended without a word makes calls fail by name, and they work again when it wakes", async () => {
  const first = await newTab("suspended");
  await first.run(() => void (app.isDeaf = true));
  const second = await newTab("suspended");
  await second.run(() => app.mirror());
  await first.freeze();
  // The worker stops a moment after its page.
  await until("a read fails", async () => (await second.run(() => app.outcome(app.store.get("a")))) === "STORAGE_BUSY");
  assert.equal(await second.run(() => app.outcome(app.store.put("unsent", 1))), "STORAGE_BUSY");
  await first.resume();
  await second.run(() => app.store.put("a", 1));
  await until("the watch has gone on", () => second.run(() => app.copy.has("a")));
  assert.deepEqual(await second.run(() => app.entries()), [["a", 1]]);
});
