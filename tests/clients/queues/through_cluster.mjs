// The cluster clients of ioredis and node-redis, and BullMQ and Socket.IO on them. through_cluster.py has the usage.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { createAdapter, createShardedAdapter } from "@socket.io/redis-adapter";
import { Queue, Worker } from "bullmq";
import { Cluster } from "ioredis";
import { createCluster } from "redis";
import { Server } from "socket.io";
import { io } from "socket.io-client";

const [library, mode, host, port, caFile] = process.argv.slice(2);
const ca = caFile && readFileSync(caFile);
const KEYS = Array.from({ length: 300 }, (_, number) => `key:${number}`);
const INCREMENT = "return redis.call('incr', KEYS[1])";

const say = (name, answer) => console.log(`${name}: ${answer}`);
const counted = (keys) => `${keys.length} keys, ${new Set(keys).size} different`;
const sum = (numbers) => numbers.reduce((all, one) => all + one, 0);
const gather = async (list, ask) => (await Promise.all(list.map(ask))).flat();
// A client also reports each connection that it loses. That fails no command.
const log = (error) => console.error(String(error));

async function withIoredis(settings) {
  // ioredis resolves a host name before it connects, unless it is told not to. The certificate has only the name.
  const tls = ca && { dnsLookup: (name, done) => done(null, name), redisOptions: { tls: { ca } } };
  const store = new Cluster([{ host, port }], { ...settings, ...tls }).on("error", log);
  await once(store, "ready");
  return store;
}

function withNodeRedis(settings) {
  const defaults = ca && { socket: { tls: true, ca } };
  const rootNodes = [{ socket: { host, port: Number(port) } }];
  return createCluster({ rootNodes, defaults, ...settings })
    .on("error", log)
    .connect();
}

async function pages(iterable) {
  const keys = [];
  for await (const page of iterable) keys.push(...page);
  return keys;
}

/** Two servers with a client each. A server waits for as many answers as the cluster counts subscribers. */
async function socketIo(name, adapter) {
  const sites = await gather([0, 1], async () => {
    const http = createServer().listen(0, "127.0.0.1");
    await once(http, "listening");
    const server = new Server(http, { adapter: adapter(await withNodeRedis(), await withNodeRedis()) });
    const client = io(`http://127.0.0.1:${http.address().port}`, { transports: ["websocket"] });
    client.on("question", (answer) => answer("yes"));
    await new Promise((resolve) => client.once("connect", resolve));
    return server;
  });
  while ((await sites[0].of("/").adapter.serverCount()) < 2) await sleep(20);
  say(`${name} servers`, await sites[0].of("/").adapter.serverCount());
  say(`${name} sockets`, (await sites[0].fetchSockets()).length);
  say(`${name} answers`, await sites[1].timeout(60_000).emitWithAck("question"));
}

const ANSWERS = {
  async ioredis() {
    const store = await withIoredis();
    const masters = store.nodes("master");
    await gather(masters, (master) => master.flushall());
    await gather(KEYS, (key) => store.set(key, key));
    say("scan", counted(await gather(masters, (master) => pages(master.scanStream()))));
    say("keys", counted(await gather(masters, (master) => master.keys("*"))));
    say("dbsize", sum(await gather(masters, (master) => master.dbsize())));
    const reader = await withIoredis({ scaleReads: "all" });
    say("from replicas", counted(await gather(KEYS, (key) => reader.get(key))));
    say("transaction", await store.multi().incr("{a}x").incr("{a}y").exec());
    say("two slots", await store.mget("a", "b").catch((error) => error.message));
    store.defineCommand("increment", { numberOfKeys: 1, lua: INCREMENT });
    say("script", sum(await gather(KEYS, (_, number) => store.increment(`count:${number % 10}`))));
  },

  async "node-redis"() {
    const store = await withNodeRedis({ useReplicas: true });
    const masters = await gather(store.masters, (master) => store.nodeClient(master));
    await gather(masters, (master) => master.flushAll());
    await gather(KEYS, (key) => store.set(key, key));
    say("scan", counted(await gather(masters, (master) => pages(master.scanIterator()))));
    say("keys", counted(await gather(masters, (master) => master.keys("*"))));
    say("dbsize", sum(await gather(masters, (master) => master.dbSize())));
    say("from replicas", counted(await gather(KEYS, (key) => store.get(key))));
    say("transaction", await store.multi().incr("{a}x").incr("{a}y").exec());
    const heard = [];
    await store.sSubscribe("news", (message) => heard.push(message));
    say("receivers", await store.sPublish("news", "hello"));
    while (heard.length === 0) await sleep(20);
    say("messages", heard);
  },

  async bullmq() {
    const options = { connection: await withIoredis(), prefix: "{bull}" };
    const queue = new Queue("jobs", options);
    await queue.addBulk(KEYS.map((data) => ({ name: "job", data })));
    const done = [];
    new Worker("jobs", async ({ data }) => done.push(data), { ...options, concurrency: 4 }).on("error", log);
    while ((await queue.getCompletedCount()) < KEYS.length) await sleep(20);
    say("jobs", counted(done));
    say("workers", (await queue.getWorkers()).length);
  },

  async "socket.io"() {
    await socketIo("plain", createAdapter);
    await socketIo("sharded", createShardedAdapter);
  },
};

if (mode === "write") {
  const store = await (library === "ioredis" ? withIoredis() : withNodeRedis());
  for (let number = 0; ; number += 1) {
    const key = `${library}:${number}`;
    console.log(await store.set(key, "v").then(() => `done ${key}`, (error) => `error ${error}`));
    await sleep(20);
  }
}
await ANSWERS[library]();
process.exit(0);
