// BullMQ with a large backlog. `fill` writes it in bulk, in BullMQ's layout. `work` lets BullMQ deal with it, and checks every job.
//
//     node tests/clients/queues/backlog.mjs flow|remove-on-complete|drain fill|work COUNT TAG URL URL URL
//
// TAG is a hash tag, or empty. BullMQ has its default settings.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { FlowProducer, Queue, Worker } from "bullmq";
import Redis from "ioredis";

const [scenario, phase, countText, tag, ...urls] = process.argv.slice(2);
const count = Number(countText);
const BATCH_COUNT = 1000;
// A connection finishes one job at a time, so on slow disks a flow needs many.
const FLOW_WORKER_COUNT = 24;
const NEW_JOB_COUNT = 5;
// Without progress. It only ends a run that fails.
const PATIENCE_MS = 120_000;

const at = (node) => ({ connection: { url: urls[node % urls.length] }, ...(tag && { prefix: tag }) });
const log = (error) => console.error(String(error));
const queue = new Queue("jobs", at(0)).on("error", log);
const store = new Redis(urls[1]);
const range = (first, length) => Array.from({ length }, (_, index) => first + index);

function* batches(first, last) {
  for (let id = first; id <= last; id += BATCH_COUNT) yield range(id, Math.min(BATCH_COUNT, last + 1 - id));
}

async function jobCounts() {
  return Object.fromEntries(Object.entries(await queue.getJobCounts()).filter(([, jobs]) => jobs > 0));
}

/** Waits until the queue has exactly these numbers of jobs in each state, and `isDone`. */
async function settle(wanted, isDone = () => true) {
  let [last, deadline] = ["", 0];
  for (;;) {
    const wasDone = isDone();
    const counts = await jobCounts();
    const text = JSON.stringify(counts);
    if (wasDone && text === JSON.stringify(wanted)) return;
    if (counts.failed) assert.fail(`a job has failed: ${(await queue.getFailed(0, 0))[0].failedReason}`);
    if (text !== last) [last, deadline] = [text, Date.now() + PATIENCE_MS];
    assert.ok(Date.now() < deadline, `the queue is stuck at ${text}`);
    await sleep(200);
  }
}

/** Copies job 1, which BullMQ has written, to the ids up to `count`. `list` adds a batch of them to their state. */
async function multiply(list) {
  const fields = await store.hgetall(queue.toKey("1"));
  for (const ids of batches(2, count)) {
    const step = store.multi();
    for (const id of ids) step.hset(queue.toKey(id), { ...fields, data: JSON.stringify(id) });
    list(step, ids);
    for (const [error] of await step.exec()) assert.ifError(error);
  }
  await store.set(queue.toKey("id"), count);
}

async function storedCount(first, last) {
  let sum = 0;
  for (const ids of batches(first, last)) sum += await store.exists(ids.map((id) => queue.toKey(id)));
  return sum;
}

/** Adds some jobs. Each must run once, and leave so many completed ones. */
async function runNewJobs(options, completed) {
  const numbers = range(count + 1, NEW_JOB_COUNT);
  for (const number of numbers) await queue.add("job", number);
  const ran = [];
  new Worker("jobs", async (job) => void ran.push(job.data), { ...at(2), ...options }).on("error", log);
  await settle({ completed }, () => ran.length >= NEW_JOB_COUNT);
  assert.deepEqual(ran, numbers);
}

const scenarios = {
  flow: {
    async fill() {},
    async work() {
      // The workers wait already, so they would take a parent that is visible too early.
      const ran = [];
      const start = (node) => new Worker("jobs", async (job) => void ran.push(job.data), at(node)).on("error", log);
      await Promise.all(range(0, FLOW_WORKER_COUNT).map((node) => start(node).waitUntilReady()));
      const children = range(1, count).map((data) => ({ name: "child", queueName: "jobs", data }));
      await new FlowProducer(at(0)).add({ name: "parent", queueName: "jobs", data: "parent", children });
      await settle({ completed: count + 1 });
      assert.equal(ran.indexOf("parent"), count, "the parent runs last");
      assert.equal(ran.length, count + 1, "no job runs twice");
      assert.equal(new Set(ran).size, count + 1, "each child runs");
    },
  },
  "remove-on-complete": {
    async fill() {
      await queue.add("job", 1);
      new Worker("jobs", async () => {}, at(0)).on("error", log);
      await settle({ completed: 1 });
      const endedAt = Date.now() - count;
      await store.zadd(queue.toKey("completed"), endedAt, 1);
      await multiply((step, ids) => step.zadd(queue.toKey("completed"), ids.flatMap((id) => [endedAt + id, id])));
      await settle({ completed: count });
    },
    async work() {
      const keptCount = 100;
      await runNewJobs({ removeOnComplete: { count: keptCount } }, keptCount);
      const last = count + NEW_JOB_COUNT;
      assert.equal(await storedCount(1, last - keptCount), 0, "the old jobs are gone");
      assert.equal(await storedCount(last - keptCount + 1, last), keptCount, "the newest are kept");
    },
  },
  drain: {
    async fill() {
      await queue.add("job", 1);
      await multiply((step, ids) => step.lpush(queue.toKey("wait"), ids));
      await settle({ waiting: count });
    },
    async work() {
      await queue.drain();
      assert.deepEqual(await jobCounts(), {});
      assert.equal(await storedCount(1, count), 0, "the drained jobs are gone");
      await runNewJobs({}, NEW_JOB_COUNT);
    },
  },
};

await scenarios[scenario][phase]();
// The workers would go on for ever.
process.exit(0);
