// Installs the packed server in an empty folder, runs its demo without Rust on the PATH, and kills the node that BullMQ works through.
// usage: node packed_demo.mjs FOLDER_WITH_TARBALLS PORT
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";

const JOBS = 1000;
const [packed = "", port = ""] = process.argv.slice(2);
const tarballs = readdirSync(packed).map((name) => join(packed, name));
const folders = (process.env.PATH ?? "").split(":").filter((folder) => !existsSync(join(folder, "cargo")));
const where = { cwd: join(packed, "project"), env: { ...process.env, PATH: folders.join(":") } };
mkdirSync(where.cwd);
writeFileSync(join(where.cwd, "package.json"), "{}");
execFileSync("npm", ["install", "--offline", "--ignore-scripts", "--no-audit", "--silent", ...tarballs], where);

const flags = ["--mode", "redis", "--port", port, "--restart-after", "2"];
const demo = spawn("npx", ["--offline", "kvorum-server", "demo", ...flags], { ...where, detached: true, stdio: ["ignore", "pipe", 2] });
// As Ctrl-C does, to the whole process group.
const interrupt = () => process.kill(-Number(demo.pid), "SIGINT");
process.on("exit", () => demo.exitCode === null && demo.signalCode === null && interrupt());
/** @type {string[]} */
const said = [];
createInterface({ input: demo.stdout }).on("line", (line) => said.push(line));

/** @param {string} what @param {() => unknown} holds */
async function until(what, holds) {
  const deadline = Date.now() + 180_000;
  while (!(await holds())) {
    assert(Date.now() < deadline, `waited in vain until ${what}:\n${said.join("\n")}`);
    await sleep(50);
  }
}

await until("the demo is ready", () => said.includes("Ctrl-C ends the cluster."));
const processes = () => said.flatMap((line) => /process (\d+)$/.exec(line)?.slice(1).map(Number) ?? []);
const options = { connection: { url: `redis://127.0.0.1:${port}` } };
const queue = new Queue("mail", options).on("error", () => {});
await queue.addBulk(Array.from({ length: JOBS }, (_, data) => ({ name: "mail", data })));
const done = new Set();
const work = async (/** @type {{ data: number }} */ job) => {
  if (!done.has(job.data) && done.add(job.data).size === JOBS / 4) process.kill(processes()[0], "SIGKILL");
};
const worker = new Worker("mail", work, { ...options, concurrency: 10, lockDuration: 5000, stalledInterval: 2000, maxStalledCount: 9 });
worker.on("error", () => {});
await until("all jobs are completed", async () => (await queue.getCompletedCount().catch(() => 0)) === JOBS);
assert.equal(done.size, JOBS);
assert.equal(processes().length, 4, "the killed node is back");
await Promise.all([worker.close(), queue.close()]);

interrupt();
await once(demo, "close");
await until("no node is left", () => !processes().some((id) => existsSync(`/proc/${id}`)));
console.log(`${JOBS} jobs were completed through a kill`);
