// What through_sentinel.py does, with ioredis.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";

const ROUNDS = 30;
const PATIENCE_MS = 120_000;

const log = (error) => console.error(String(error));
const addresses = process.argv.slice(2).map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const stores = addresses.map((_, first) => {
  const sentinels = [...addresses.slice(first), ...addresses.slice(0, first)];
  return new Redis({ sentinels, name: "mymaster" }).on("error", log);
});
const rounds = stores.map(() => 0);
const [counted, pushed, taken] = [[], [], []];
let isOver = false;

async function work(store, index) {
  while (!isOver) {
    try {
      const number = await store.incr("counter");
      counted.push(number);
      await store.rpush("jobs", number);
      pushed.push(String(number));
      const job = number % 2 && (await store.blmove("jobs", "done", "LEFT", "RIGHT", 1));
      if (job) taken.push(job);
      rounds[index] += 1;
    } catch (error) {
      log(error);
      await sleep(100);
    }
  }
}

const workers = stores.map(work);
for await (const situation of createInterface({ input: process.stdin })) {
  const [before, deadline] = [[...rounds], Date.now() + PATIENCE_MS];
  while (before.some((count, index) => rounds[index] < count + ROUNDS)) {
    assert(Date.now() < deadline, `a client is stuck ${situation}: from ${before} to ${rounds} rounds`);
    await sleep(20);
  }
  console.log("progress");
}
isOver = true;
await Promise.all(workers);

const [waiting, done] = await Promise.all(["jobs", "done"].map(async (key) => new Set(await stores[0].lrange(key, 0, -1))));
const counter = Number(await stores[0].get("counter"));
assert(new Set(counted).size === counted.length && counted.every((number) => number <= counter), "the counter went back");
assert(pushed.every((job) => waiting.has(job) || done.has(job)) && taken.every((job) => done.has(job)), "jobs are lost");
console.log(`ioredis: ${counted.length} increments, ${pushed.length} jobs pushed, ${taken.length} taken`);
stores.forEach((store) => store.disconnect());
