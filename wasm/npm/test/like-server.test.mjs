/** A simulated node and a real one get the same random commands, and must give the same replies. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Cluster } from "kvorum";
import { Node } from "../../../web/test/e2e/cluster.mjs";
import { freePorts } from "../../../web/test/e2e/ports.mjs";
import { replyOf } from "../lib/resp.js";
import { matrix } from "./matrix.mjs";
import { randomOf } from "./random.mjs";

const FILL = ["SET {t}s 1", "SET other 2", "RPUSH {t}l a 1 2", "HSET {t}h a 1", "SADD {t}e a 1", "ZADD {t}z 1 a 2 b", "XADD {t}x 1 a 1", "XGROUP CREATE {t}x a 0"];
const KEYS = ["{t}s", "{t}l", "{t}h", "{t}e", "{t}z", "{t}x", "other"];
const WORDS = [...KEYS, "0", "1", "1", "2", "-1", "a", "a", "LEFT", "WITHSCORES"];
/** Their replies depend on the time, on chance or on the node. */
const UNSTEADY = /rand|spop|expire|setex|time|scan|^keys|^kv\.|claim|xpending|xinfo|^select/;
const BLOCKING = /^b[lrz]/;
const END = "$3\r\nend\r\n";

/** Adds an `ECHO`, whose reply marks the end. */
async function ask(socket, lines) {
  socket.write([...lines, "ECHO end", ""].join("\r\n"));
  let bytes = Buffer.from(`*${lines.length}\r\n`);
  while (!bytes.toString().endsWith(END)) bytes = Buffer.concat([bytes, ...(await once(socket, "data"))]);
  return replyOf(bytes, true);
}

const plain = (reply) => (Array.isArray(reply) ? reply.map(plain) : reply instanceof Error ? `-${reply.message}` : reply);

matrix({ short: [2], long: [40] }, (rounds) => `each command answers as on a server, in ${rounds} rounds`, async (rounds) => {
  const [folder, ports] = [await mkdtemp(join(tmpdir(), "kvorum-like-")), await freePorts(3)];
  const node = new Node("n1", folder, ports, null);
  const cluster = await Cluster.create({ seed: 1, nodes: 1, resolve: "lww" });
  const [client, random] = [cluster.client(0), randomOf(rounds)];
  const commands = cluster.commands().filter(({ name }) => !UNSTEADY.test(name));
  assert.ok(commands.length > 120);
  const lineOf = ({ name, arity }) => {
    const words = name.split("|");
    const count = Math.abs(arity) + (arity < 0 ? random.below(3) : 0) - Number(random.chance(1, 20));
    for (let pool = random.chance(9, 10) ? KEYS : WORDS; words.length < count; pool = WORDS) words.push(random.pick(pool));
    return words.join(" ");
  };
  let socket;
  try {
    node.start();
    await node.knowsAll(1);
    socket = connect(ports[0], "127.0.0.1");
    const compare = async (...lines) => {
      const simulated = await Promise.all(lines.map((line) => client.call(...line.split(" ")).catch((error) => error)));
      assert.deepEqual({ lines, replies: plain(simulated) }, { lines, replies: plain(await ask(socket, lines)) });
    };
    for (let round = 0; round < rounds; round++) {
      await compare(`SELECT ${round % 4 === 0 ? 0 : 1}`, "FLUSHDB", ...FILL);
      for (const command of commands) {
        if (!BLOCKING.test(command.name)) await compare(lineOf(command), "DISCARD");
        await compare(random.pick(["UNWATCH", "WATCH {t}s"]), "MULTI", lineOf(command), random.pick([...FILL, "DBSIZE"]), "EXEC");
      }
    }
  } finally {
    socket?.destroy();
    cluster.close();
    await node.stop();
    await rm(folder, { recursive: true });
  }
});
