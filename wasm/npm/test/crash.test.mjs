/** Stores on files whose process is killed, or whose disk loses its power: `KILLS=500` for more of both. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { KvorumError, Store } from "kvorum";
import { batchOf, lastWhole } from "./ledger.mjs";
import { matrix } from "./matrix.mjs";
import { PowerDisk } from "./power.mjs";
import { randomOf } from "./random.mjs";

const KILLS = { short: [Number(process.env.KILLS ?? 6)], long: [Number(process.env.KILLS ?? 60)] };
const CUTS = { short: [Number(process.env.KILLS ?? 50)], long: [Number(process.env.KILLS ?? 500)] };
const WRITER = fileURLToPath(new URL("writer.mjs", import.meta.url));

/** Lets a process write, kills it after a while, and returns the last number that it told. */
async function writeAndKill(folder, random) {
  // The death of a process alone loses nothing, whatever the durability.
  const writer = spawn(process.execPath, [WRITER, folder, random.pick(["always", "interval", "memory"])], { stdio: ["ignore", "pipe", "pipe"] });
  let [told, complaint] = ["", ""];
  writer.stderr.on("data", (text) => (complaint += text));
  const ended = new Promise((done) => writer.once("close", (_, signal) => done(signal)));
  // From before the first batch to well after some flushes and compactions: by its progress, which no slow machine lessens.
  const lines = 1 + random.below(random.pick([2, 15, 45]));
  const reached = new Promise((done) => writer.stdout.on("data", (text) => (told += text).split("\n").length > lines && done()));
  await Promise.race([reached, ended]);
  // At any point of a batch.
  await new Promise((done) => setTimeout(done, random.below(4)));
  writer.kill("SIGKILL");
  assert.equal(await ended, "SIGKILL", complaint);
  return Number(told.split("\n").at(-2));
}

matrix(KILLS, (kills) => `${kills} kills of the process lose no acknowledged batch and leave none in part`, async (kills) => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-kill-"));
  const random = randomOf(1);
  let last = 0;
  for (let kill = 0; kill < kills; kill += 1) {
    const acknowledged = await writeAndKill(folder, random);
    assert.ok(acknowledged >= last, `it began with batch ${last} and told ${acknowledged}`);
    const store = await Store.open({ name: folder, storage: "file", memtableBytes: 16_384 });
    last = await lastWhole(store, acknowledged);
    await store.close();
  }
  assert.ok(last > kills, `only ${last} batches were written`);
  assert.equal(readdirSync(folder).filter((name) => name.startsWith("lock-")).length, 0, "dead locks are removed");
  rmSync(folder, { recursive: true });
});

matrix(CUTS, (cuts) => `${cuts} power cuts on a disk that drops every unsynced byte lose no acknowledged batch`, async (cuts) => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-power-"));
  const disk = new PowerDisk(folder);
  const random = randomOf(2);
  let [last, writes] = [0, 0];
  try {
    for (let cut = 0; cut < cuts; cut += 1) {
      // Some come while the store opens, which must change nothing that counts either.
      disk.cutAfter(random.below(random.pick([12, 60, 400])));
      let store;
      let acknowledged = last;
      try {
        store = await Store.open({ name: folder, storage: "file", memtableBytes: 8_192 });
        for (let number = last + 1; ; number += 1) {
          await store.batch(batchOf(number));
          acknowledged = number;
          writes += 1;
        }
      } catch (error) {
        assert.ok(error instanceof KvorumError, error);
        assert.ok(disk.isOff, error);
      }
      await store?.close().catch((error) => assert.equal(error.code, "IN_DOUBT"));
      disk.restore();
      store = await Store.open({ name: folder, storage: "file", memtableBytes: 8_192 });
      last = await lastWhole(store, acknowledged);
      await store.close();
    }
  } finally {
    disk.end();
  }
  assert.ok(writes > cuts, `only ${writes} batches were written`);
  rmSync(folder, { recursive: true });
});
