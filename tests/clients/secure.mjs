// node-redis and ioredis over TLS with a password: node secure.mjs CA PASSWORD PORT PORT PORT
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import Redis from "ioredis";
import { createClient } from "redis";

const [caFile, password, ...ports] = process.argv.slice(2);
const ca = readFileSync(caFile);

const client = createClient({ url: `rediss://127.0.0.1:${ports[0]}`, password, socket: { ca } });
client.on("error", (error) => assert.fail(error));
await client.connect();
await client.set("js:tls", "1");
assert.equal(await client.get("js:tls"), "1");
await client.close();

const stranger = createClient({ url: `rediss://127.0.0.1:${ports[0]}`, password: "wrong", socket: { ca, reconnectStrategy: false } });
stranger.on("error", () => {});
await assert.rejects(stranger.connect(), /WRONGPASS/);

const io = new Redis({ host: "127.0.0.1", port: Number(ports[2]), password, tls: { ca } });
assert.equal(await io.get("js:tls"), "1");
await io.quit();

const cluster = new Redis.Cluster([{ host: "127.0.0.1", port: Number(ports[1]) }], { redisOptions: { password, tls: { ca } } });
for (let i = 0; i < 100; i += 1) assert.equal(await cluster.set(`ioc:${i}`, i), "OK");
assert.equal(await cluster.get("ioc:99"), "99");
await cluster.quit();

// secure.py has made this user.
const app = { username: "app", password: "app-secret" };
for (const user of [
  await createClient({ url: `rediss://127.0.0.1:${ports[1]}`, ...app, socket: { ca } }).connect(),
  new Redis({ host: "127.0.0.1", port: Number(ports[2]), ...app, tls: { ca } }),
]) {
  assert.equal(await user.get("app:1"), "1");
  await assert.rejects(user.get("js:tls"), /NOPERM/);
  await user.quit();
}
console.log("node-redis and ioredis: TLS");
