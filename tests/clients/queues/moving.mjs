// An application with BullMQ and a cache, which moves from Redis to Kvorum.
//
//     node tests/clients/queues/moving.mjs serve URL KEYS     fills the cache, works until stdin ends, and prints its number of jobs
//     node tests/clients/queues/moving.mjs finish URL JOBS    runs the jobs that are left, and checks that each of all has run once
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";

const [phase, url, countText] = process.argv.slice(2);
const count = Number(countText);
const BATCH_COUNT = 1000;
const BACKLOG_COUNT = 5000;
// Without progress. It only ends a run that fails.
const PATIENCE_MS = 120_000;

const first = new Redis(url, { maxRetriesPerRequest: null });
const store = (await first.info("cluster")).includes("cluster_enabled:1") ? new Redis.Cluster([url]) : first;
const options = { connection: store, prefix: "{jobs}" };
const queue = new Queue("jobs", options);
const range = (from, length) => Array.from({ length }, (_, index) => from + index);
const cacheKey = (number) => `cache:{${Math.floor(number / BATCH_COUNT)}}:${number}`;

let ranCount = 0;
function startWorker(concurrency, jobMs) {
  const perform = async (job) => {
    await Promise.all([store.hincrby("runs", job.data, 1), sleep(jobMs)]);
    ranCount += 1;
  };
  return new Worker("jobs", perform, { ...options, concurrency });
}

function changeCache(turn) {
  const key = cacheKey(Math.floor(Math.random() * count));
  if (turn === 0) return store.del(key);
  // Some keys expire during the move and during its verification.
  return store.set(key, String(Math.random()), "EX", turn === 1 ? 10 : 3600);
}

async function serve() {
  for (let from = 0; from < count; from += BATCH_COUNT) {
    await store.mset(range(from, BATCH_COUNT).flatMap((number) => [cacheKey(number), String(number).padEnd(100, "x")]));
  }
  let jobCount = 0;
  const nextJob = () => ({ name: "job", data: ++jobCount, opts: { delay: jobCount % 10 === 0 ? 2000 : 0 } });
  const addJobs = (length) => queue.addBulk(Array.from({ length }, nextJob));
  await addJobs(BACKLOG_COUNT);
  const worker = startWorker(2, 20);
  process.stdin.resume();
  console.log("serving");
  while (!process.stdin.readableEnded) await Promise.all([addJobs(2), ...range(0, 40).map(changeCache), sleep(20)]);
  await worker.close();
  console.log(String(jobCount));
}

async function finish() {
  const timer = setTimeout(() => assert.fail("the workers make no progress"), PATIENCE_MS);
  const worker = startWorker(50, 0).on("completed", () => timer.refresh());
  while ((await queue.getCompletedCount()) < count) await sleep(100);
  await worker.close();
  assert.deepEqual(await store.hgetall("runs"), Object.fromEntries(range(1, count).map((number) => [number, "1"])));
  assert.ok(ranCount > 0 && ranCount < count);
  console.log(String(ranCount));
}

await { serve, finish }[phase]();
process.exit(0);
