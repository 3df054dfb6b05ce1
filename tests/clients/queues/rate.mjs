// For the benchmark: adds empty jobs to a BullMQ queue in bulk, and has one worker with concurrency 50 take them.
// usage: node rate.mjs URL QUEUE JOBS. Prints the jobs a second of both.
import { Queue, Worker } from "bullmq";

const BULK = 500;
const [url = "", name = "", jobs] = process.argv.slice(2);
const count = Math.ceil(Number(jobs) / BULK) * BULK;
const options = { connection: { url }, prefix: "{jobs}" };
const job = { name: "mail", data: { to: "someone", text: "x".repeat(100) }, opts: { removeOnComplete: 1000 } };

/** @param {() => Promise<unknown>} work */
async function rate(work) {
  const began = performance.now();
  await work();
  return (count * 1000) / (performance.now() - began);
}

const queue = new Queue(name, options);
const worker = new Worker(name, async () => 1, { ...options, concurrency: 50, autorun: false });
await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
const added = await rate(async () => {
  for (let sent = 0; sent < count; sent += BULK) await queue.addBulk(Array.from({ length: BULK }, () => job));
});
let done = 0;
const worked = await rate(
  () =>
    new Promise((resolve, reject) => {
      worker.on("completed", () => ++done === count && resolve(done)).on("error", reject);
      worker.run().catch(reject);
    }),
);
console.log(added, worked);
await Promise.all([worker.close(), queue.close()]);
