// Tier: quick
import assert from "node:assert/strict";
import { Cluster, KvorumError } from "kvorum";
import { it as test, matrix } from "./matrix.mjs";
import { randomOf } from "./random.mjs";

const second = 1_000_000;
const pass = (cluster, us) => cluster.run({ until: cluster.now + us });
const pipeline = (client, ...lines) => lines.map((line) => client.call(...line.split(" ")));
const outcomes = (calls) => Promise.all(calls.map((call) => call.catch((error) => error.refusal ?? error.code)));

/** Every run must also replay by its script, and pass the checkers at its end. Returns its digest. */
async function running(options, body) {
  const all = { seed: 1, nodes: 3, mode: "strong", ...options };
  const cluster = await Cluster.create(all);
  await body(cluster, ...[0, 1, 2].map((node) => cluster.client(node)));
  const [digest, replay] = [cluster.digest(), await Cluster.create({ ...all, script: cluster.script() })];
  replay.run({ events: cluster.eventCount });
  assert.equal(replay.digest(), digest);
  replay.run({ until: "end" });
  assert.deepEqual(replay.verdicts().violations, []);
  for (const done of [cluster, replay]) done.close();
  return digest;
}

test("replies have their types, through any node", () =>
  running({}, async (cluster, a, b) => {
    assert.equal(await a.call("LPUSH", "jobs", "a", "\uFEFF서울 #%\r\n", ""), 3);
    assert.deepEqual(await b.call("lrange", "jobs", 0, -1), ["", "\uFEFF서울 #%\r\n", "a"]);
    assert.equal(await a.call("INCRBY", "big", 2n ** 62n + 1n), 2n ** 62n + 1n);
    await a.call("ZADD", "scores", -Infinity, "x", 1.5, "y");
    assert.deepEqual(await b.call("ZRANGE", "scores", 0, -1, "WITHSCORES"), ["x", "-inf", "y", "1.5"]);
    const bytes = Uint8Array.from({ length: 200_000 }, (_, at) => at);
    await a.call("HSET", "hash", "field", bytes);
    assert.deepEqual(await b.callBytes(["HMGET", "hash", "field", "none"]), [bytes, null]);
    assert.equal(await a.call("SET", "short", "v", "PX", 500), "OK");
    pass(cluster, second);
    assert.equal(await b.call("GET", "short"), null);
  }));

test("what cannot run is refused in words", () =>
  running({}, async (cluster, a) => {
    await assert.rejects(a.call("EVAL", "return 1", 0), { code: "NOT_DONE", refusal: "ERR", message: /no Lua/ });
    await assert.rejects(a.call("SUBSCRIBE", "news"), { message: /no pub\/sub/ });
    await assert.rejects(a.call(".dump", "key"), { message: /unknown command/ });
    await assert.rejects(a.call("LMOVE", "a", "b", "LEFT", "LEFT"), { refusal: "CROSSSLOT" });
    await a.call("SADD", "set", "x");
    await assert.rejects(a.get("set"), { refusal: "WRONGTYPE" });
    const script = cluster.script();
    for (const words of [[], ["GET", {}], ["GET", undefined], ["INCRBY", "n", NaN]]) await assert.rejects(a.call(...words), { code: "INVALID_ARGUMENT" });
    assert.equal(cluster.script(), script);
  }));

test("an available cluster shares its keys with put and get, and its database 1 is strong", () =>
  running({ mode: "available", resolve: "lww", w: 3 }, async (cluster, a, b) => {
    for (const key of ["set", "deleted", "flushed"]) await a.put(key, "1");
    assert.deepEqual(await outcomes(pipeline(b, "SET set 2", "DEL deleted", "MGET set flushed", "INCR n")), ["OK", 1, ["2", "1"], "NOAPSAFE"]);
    assert.deepEqual((await a.get("set")).siblings[0].value, Uint8Array.of(50));
    assert.deepEqual(await outcomes(pipeline(b, "FLUSHDB", "SELECT 1", "INCR n")), ["OK", "OK", 1]);
    assert.equal(await a.call("DBSIZE"), 0);
    assert.deepEqual([0, 1].map((database) => cluster.inspect({ key: "n", database }).siblings.length), [0, 1]);
  }));

test("EXEC does nothing after a watched key has changed, and has errors among its replies", () =>
  running({}, async (_, a, b) => {
    await a.call("WATCH", "n");
    await b.call("SET", "n", 5);
    assert.deepEqual(await outcomes(pipeline(a, "MULTI", "INCR n", "EXEC")), ["OK", "QUEUED", null]);
    const [sum, error] = (await outcomes(pipeline(a, "WATCH n", "MULTI", "INCR n", "LPOP n", "EXEC"))).at(-1);
    assert.ok(error instanceof KvorumError);
    assert.deepEqual([sum, error.refusal], [6, "WRONGTYPE"]);
  }));

test("a blocking pop ends by a push, by its virtual timeout, by a disconnect and by a crash", () =>
  running({}, async (cluster, a, b, c) => {
    const popped = a.call("BLPOP", "other", "jobs", 0);
    const began = cluster.now;
    assert.equal(await b.call("BLPOP", "jobs", 2), null);
    assert.equal(Math.floor((cluster.now - began) / second), 2);
    await b.call("LPUSH", "jobs", "a");
    assert.deepEqual(await popped, ["jobs", "a"]);
    const ended = outcomes([...pipeline(a, "BLPOP jobs 0", "SET behind 1"), c.call("BLPOP", "jobs", 0)]);
    pass(cluster, second);
    a.disconnect();
    cluster.fault.crash(2);
    assert.deepEqual(await ended, ["NOT_DONE", "NOT_DONE", "NOT_DONE"]);
    pass(cluster, 3 * second);
    assert.deepEqual(await outcomes(pipeline(a, "LPUSH jobs b", "LLEN jobs", "GET behind")), [1, 1, null]);
  }));

test("a pop that nothing can end lets the cluster rest and be judged, and fails when it is closed", async () => {
  const cluster = await Cluster.create({ seed: 1, nodes: 3, mode: "strong" });
  const waiting = outcomes([cluster.client(0).call("BLPOP", "jobs", 0)]);
  for (let before; before !== cluster.now; await new Promise((resolve) => setTimeout(resolve, 20))) before = cluster.now;
  cluster.run({ until: "end" });
  assert.deepEqual(cluster.verdicts().violations, []);
  cluster.close();
  assert.deepEqual(await waiting, ["CLOSED"]);
});

test("no command runs outside the transaction that a crash has taken", () =>
  running({}, async (cluster, a) => {
    for (const [first, ...rest] of [["WATCH n", "MULTI", "INCR n", "EXEC"], ["MULTI", "INCR n", "INCR n", "EXEC"]]) {
      await outcomes(pipeline(a, first));
      cluster.fault.crash(0);
      cluster.fault.restart(0);
      pass(cluster, 3 * second);
      assert.deepEqual(await outcomes(pipeline(a, ...rest)), ["NOT_DONE", "NOT_DONE", "NOT_DONE"]);
      assert.equal(await a.call("GET", "n"), null);
    }
  }));

test("a command that has changed some of its keys is not called not done", () =>
  running({ nodes: 5, allowSplit: [0] }, async (cluster, a) => {
    await a.call("PING");
    cluster.fault.cut([0, 1, 3], [2, 4]);
    pass(cluster, 5 * second);
    await assert.rejects(a.call("MSET", ...Array.from({ length: 40 }, (_, at) => `k${at}`)), { code: "IN_DOUBT" });
  }));

test("a command over several slots is refused, unless `allowSplit` names its database", async () => {
  for (const [allowSplit, wanted] of [[undefined, ["CROSSSLOT", "CROSSSLOT"]], [[1], ["CROSSSLOT", "OK"]], ["all", ["OK", "OK"]]]) {
    await running({ allowSplit }, async (cluster, a) => {
      const [first, , second] = await outcomes(pipeline(a, "MSET a 1 b 2", "SELECT 1", "MSET a 1 b 2"));
      assert.deepEqual([first, second, cluster.options().allowSplit], [...wanted, allowSplit]);
    });
  }
  for (const allowSplit of [true, "1", [16], [0.5]]) {
    await assert.rejects(Cluster.create({ seed: 1, allowSplit }), /allowSplit/);
  }
});

test("a node that stands still does not hold a call for ever", () =>
  running({ script: "at 0s start n0\nat 0.1s start n1\nat 0.2s start n2\nat 5s pause n0" }, async (cluster, a) => {
    await a.call("PING");
    pass(cluster, 5 * second);
    await assert.rejects(a.call("INCR", "n"), { code: "IN_DOUBT", message: /no answer/ });
  }));

test("calls neither hide a loss from the checkers nor fake one", async () => {
  const lossy = await Cluster.create({ seed: 1, nodes: 3, n: 1 });
  await lossy.client(0).put("k", "v");
  await assert.rejects(lossy.client(0).call("LPUSH", "k", 1), { refusal: "NOAPSAFE" });
  lossy.fault.wipe(lossy.inspect({ key: "k" }).copies[0].node);
  lossy.run({ until: "end" });
  assert.deepEqual(lossy.verdicts().violations.map(({ checker }) => checker), ["C2"]);
  const drawn = await Cluster.create({ seed: 1, profile: "queues" });
  drawn.run({ until: second / 2 });
  await assert.rejects(drawn.client(0).call("FLUSHALL"), { code: "NOT_DONE", message: /clients of its own/ });
  for (const cluster of [lossy, drawn]) cluster.close();
});

/** Three clients push and count in transactions while nodes crash and links break. */
async function pushUnderFaults(seed, cluster, ...clients) {
  const [random, told] = [randomOf(seed), new Map()];
  const work = async (client, node) => {
    for (let round = 0; round < 30; round++) {
      const [job, other] = [`${node}.${round}`, (node + 1) % 3];
      const reply = await Promise.allSettled(pipeline(client, "MULTI", `RPUSH jobs ${job}`, "INCR count", "EXEC"));
      told.set(job, reply[3].reason?.code ?? "done");
      if (reply[3].reason !== undefined) {
        cluster.fault.heal();
        for (const any of [0, 1, 2]) cluster.fault.restart(any);
        pass(cluster, second / 4);
      } else if (random.chance(1, 10)) cluster.fault.crash(other, { power: true });
      else if (random.chance(1, 20)) cluster.fault.cut([other], [node, (node + 2) % 3]);
    }
  };
  await Promise.all(clients.map(work));
  cluster.fault.heal();
  for (const any of [0, 1, 2]) cluster.fault.restart(any);
  pass(cluster, 5 * second);
  const jobs = await clients[0].call("LRANGE", "jobs", 0, -1);
  assert.equal(await clients[0].call("GET", "count"), String(new Set(jobs).size));
  for (const [job, outcome] of told) if (outcome !== "IN_DOUBT") assert.equal(jobs.includes(job), outcome === "done", `${job}: ${outcome}`);
  assert.ok(new Set(told.values()).size > 1, "a fault has met a call");
}

matrix({ short: [1], long: [2, 3, 4, 5, 6, 7, 8, 9] }, (seed) => `under faults each outcome is true, and seed ${seed} gives the same run twice`, async (seed) => {
  const once = () => running({ seed, single: true }, (...all) => pushUnderFaults(seed, ...all));
  assert.equal(await once(), await once());
});

matrix({ short: [120], long: [12_000] }, (count) => `a pipeline of ${count} calls keeps its order`, (count) =>
  running({}, async (_, a) => {
    const numbers = Array.from({ length: count }, (_, at) => at + 1);
    assert.deepEqual(await Promise.all(numbers.map((number) => a.call("RPUSH", "list", number))), numbers);
  }));
