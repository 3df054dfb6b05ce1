// For the benchmark: adds empty jobs to a BullMQ queue in bulk, has one worker with concurrency 50 take them, or drains them.
// usage: node rate.mjs add|work|drain URL QUEUE JOBS. Prints the jobs a second.
import { Queue, Worker } from "bullmq";

const BULK = 500;
const [action = "", url = "", name = "", jobs] = process.argv.slice(2);
const count = Number(jobs);
const options = { connection: { url }, prefix: "{jobs}" };
const job = { name: "mail", data: { to: "someone", text: "x".repeat(100) }, opts: { removeOnComplete: 1000 } };

const client =
  action === "work"
    ? new Worker(name, async () => 1, { ...options, concurrency: 50, autorun: false })
    : new Queue(name, options);
await client.waitUntilReady();
const began = performance.now();
if (client instanceof Worker) {
  let done = 0;
  await new Promise((resolve, reject) => {
    client.on("completed", () => ++done === count && resolve(done)).on("error", reject);
    client.run().catch(reject);
  });
} else if (action === "drain") {
  await client.drain();
} else {
  for (let left = count; left > 0; left -= BULK) await client.addBulk(Array(Math.min(left, BULK)).fill(job));
}
console.log((count * 1000) / (performance.now() - began));
await client.close();
