// Socket.IO for run.py: a server on each node, joined by the Redis adapter, and a client on each server.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { createAdapter } from "@socket.io/redis-adapter";
import Redis from "ioredis";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { obey, record, urls } from "./orders.mjs";

// It only ends a run that fails.
const PATIENCE_MS = 30_000;

// Dropped connections and refused commands. Only these excuse a missing broadcast.
let faultCount = 0;
function onFault(error) {
  faultCount += 1;
  console.error(String(error ?? "a connection was closed"));
}
// The adapter does not wait for the answer to PUBLISH.
process.on("unhandledRejection", onFault);

async function start(url) {
  const stores = [new Redis(url), new Redis(url)];
  for (const store of stores) store.on("error", onFault).on("close", onFault);
  const http = createServer().listen(0, "127.0.0.1");
  await once(http, "listening");
  const server = new Server(http, { adapter: createAdapter(...stores) });
  const client = io(`http://127.0.0.1:${http.address().port}`, { transports: ["websocket"] });
  await new Promise((resolve) => client.once("connect", resolve));
  return { server, client, stores };
}

const sites = await Promise.all(urls.map(start));

async function until(what, isDone) {
  const deadline = Date.now() + PATIENCE_MS;
  while (!(await isDone())) {
    assert.ok(Date.now() < deadline, `timed out waiting until ${what}`);
    await sleep(50);
  }
}

async function doAllSeeAllClients() {
  if (sites.some(({ stores }) => stores.some((store) => store.status !== "ready"))) return false;
  const ids = (sockets) => String(sockets.map(({ id }) => id).sort());
  const seen = await Promise.all(sites.map(({ server }) => server.fetchSockets().then(ids, onFault)));
  return seen.every((found) => found === ids(sites.map(({ client }) => client)));
}

let attemptCount = 0;

/** Broadcasts from each server in turn. Returns false after a fault; otherwise each client must get each message once. */
async function broadcast(count) {
  const event = `attempt ${(attemptCount += 1)}`;
  const faultCountBefore = faultCount;
  const numbers = Array.from({ length: count }, (_, number) => number);
  const heard = sites.map(({ client }) => {
    const got = [];
    client.on(event, (number) => got.push(number));
    return got;
  });
  for (const number of numbers) sites[number % sites.length].server.emit(event, number);
  const hasFault = () => faultCount > faultCountBefore;
  await until("each client has each broadcast", () => hasFault() || heard.every((got) => got.length >= count));
  if (hasFault()) return false;
  // The sort is stable, so this also compares the order of each server's messages.
  const byServer = (list) => list.toSorted((a, b) => (a % sites.length) - (b % sites.length));
  for (const got of heard) assert.deepEqual(byServer(got), byServer(numbers));
  return true;
}

await obey({
  async round(count) {
    await until("a round has no fault", async () => {
      await until("fetchSockets() finds all clients from each server", doAllSeeAllClients);
      return broadcast(count);
    });
    record("round");
  },
});
