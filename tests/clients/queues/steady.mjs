// A BullMQ queue with a hash tag that adds and runs jobs until stdin ends. Any error ends it with a failure.
//
//     node tests/clients/queues/steady.mjs PRODUCER_URL WORKER_URL
//
// It prints `serving` after its first job. At the end it checks that each job has run once, deletes its keys, and prints its
// number of jobs and its longest wait for an answer in milliseconds.
import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";

const PREFIX = "{bull}";
const RUNS = `${PREFIX}:runs`;
// Without progress. It only ends a run that fails.
const PATIENCE_MS = 120_000;

function fail(error) {
  console.error(error);
  process.exit(1);
}

// The client would hide a dropped connection by opening another one.
const connect = (url) =>
  new Redis(url, { maxRetriesPerRequest: null, retryStrategy: () => fail(`${url} has dropped a connection`) }).on("error", fail);
const [producer, consumer] = process.argv.slice(2).map(connect);

let longestMs = 0;
async function timed(request) {
  const began = performance.now();
  await request();
  longestMs = Math.max(longestMs, performance.now() - began);
}

const timer = setTimeout(() => fail("the worker makes no progress"), PATIENCE_MS);
const queue = new Queue("jobs", { connection: producer, prefix: PREFIX }).on("error", fail);
const perform = (job) => timed(() => consumer.hincrby(RUNS, job.data, 1));
const worker = new Worker("jobs", perform, { connection: consumer, prefix: PREFIX, concurrency: 10 })
  .on("error", fail)
  .on("failed", (_job, error) => fail(error))
  .on("stalled", (id) => fail(`job ${id} has stalled`))
  .on("completed", () => timer.refresh());
once(worker, "completed").then(() => console.log("serving"), fail);

let jobCount = 0;
process.stdin.resume();
while (!process.stdin.readableEnded) {
  jobCount += 1;
  await Promise.all([timed(() => queue.add("job", jobCount, { delay: jobCount % 10 === 0 ? 500 : 0 })), sleep(20)]);
}

while ((await queue.getCompletedCount()) < jobCount) await sleep(100);
await worker.close();
const eachOnce = Object.fromEntries(Array.from({ length: jobCount }, (_, index) => [index + 1, "1"]));
assert.deepEqual(await producer.hgetall(RUNS), eachOnce);
assert.equal(await queue.getCompletedCount(), jobCount);
await queue.obliterate();
await producer.del(RUNS);
console.log(jobCount, Math.ceil(longestMs));
process.exit(0);
