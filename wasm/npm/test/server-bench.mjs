/**
 * A store in an HTTP server whose syncs take 50 ms: how many puts share a sync, and how long the event loop is kept waiting. The
 * 50 clients run in the same thread, so their work counts as delay too. Figures, not a test.
 *
 *   node test/server-bench.mjs [folder of the package]
 */
import console from "node:console";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { monitorEventLoopDelay } from "node:perf_hooks";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { serveClients, watchSyncs } from "./slow-disk.mjs";

const SYNC_MS = 50;
const LOAD = { clients: 50, requests: 3_000 };
const { Store } = await import(process.argv[2] === undefined ? "kvorum" : pathToFileURL(resolve(process.argv[2], "index.js")).href);

console.log("| bytes of a value | puts a second | puts for each sync | flushes | delay of the event loop: p99 | longest |\n| --: | --: | --: | --: | --: | --: |");
for (const bytes of [100, 10_000]) {
  const name = mkdtempSync(join(tmpdir(), "kvorum-server-"));
  const store = await Store.open({ name, storage: "file", durability: "always" });
  const syncs = watchSyncs(() => pause(SYNC_MS), () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SYNC_MS));
  const delay = monitorEventLoopDelay({ resolution: 1 });
  const [value, began] = [randomBytes(bytes), performance.now()];
  let puts = 0;
  delay.enable();
  await serveClients(LOAD, () => store.put(`key ${(puts += 1)}`, value));
  delay.disable();
  syncs.end();
  const rate = Math.round((puts * 1_000) / (performance.now() - began));
  const ms = (nanoseconds) => `${(nanoseconds / 1e6).toFixed(1)} ms`;
  const cells = [bytes, rate, (puts / (syncs.background + syncs.blocking)).toFixed(1), (await store.stats()).flushes, ms(delay.percentile(99)), ms(delay.max)];
  console.log(`| ${cells.join(" | ")} |`);
  await store.close();
  rmSync(name, { recursive: true });
}
