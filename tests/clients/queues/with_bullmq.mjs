// BullMQ's producer or worker, for run.py.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, QueueEvents, Worker } from "bullmq";
import { obey, record, urls } from "./orders.mjs";

const tag = process.env.QUEUE_TAG;
const options = { connection: { url: urls[0] }, ...(tag && { prefix: tag }) };
const log = (error) => console.error(String(error));

async function perform(job) {
  if (job.name === "job") record("ran", job.data, process.env.QUEUE_WORKER);
  else if (job.attemptsMade === 0) throw new Error("the first attempt fails on purpose");
  return job.data;
}

if (process.argv[2] === "work") {
  // Both times are 30 s by default, and a job whose worker never heard of it waits for both.
  new Worker("jobs", perform, { ...options, concurrency: 2, lockDuration: 3000, stalledInterval: 1000 }).on("error", log);
} else {
  const queue = new Queue("jobs", options).on("error", log);
  await obey({
    async job(number) {
      try {
        await queue.add("job", number);
        record("acked", number);
      } catch (error) {
        log(error);
        record("refused", number);
        await sleep(100);
      }
    },
    async audit() {
      record("audit", await queue.getWaitingCount());
    },
    async features() {
      const events = new QueueEvents("jobs", options);
      await events.waitUntilReady();
      const job = await queue.add("fail once", 7, { delay: 200, attempts: 2, backoff: 100 });
      assert.equal(await job.waitUntilFinished(events, 60_000), 7);
      record("features");
    },
  });
}
