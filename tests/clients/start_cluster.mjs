// What an application's test does with `startCluster()`. The process tests in fixtures.rs run it in a project that has the package.
// usage: node start_cluster.mjs SCENE
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { Worker } from "node:worker_threads";
import { Redis } from "ioredis";
import { startCluster } from "kvorum-server";

/** Asks once, so it fails if the node does not serve yet. @param {{ url: string }} node @param {string} name @param {...string} words */
async function ask(node, name, ...words) {
  const client = new Redis(node.url, { retryStrategy: null, enableReadyCheck: false }).on("error", () => {});
  try {
    return await client.call(name, ...words);
  } finally {
    client.disconnect();
  }
}

/** @param {number | undefined} pid @returns {string | undefined} The letter of the process's state, if it exists. */
const stateOf = (pid) => (existsSync(`/proc/${pid}`) ? /State:\s(.)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] : undefined);

/** @type {Record<string, () => Promise<void>>} */
const scenes = {
  async faults() {
    const cluster = await startCluster();
    const [first, second, third] = cluster.nodes;
    assert.equal(await ask(cluster, "INCR", "k"), 1);

    await second.pause();
    assert.equal(stateOf(second.pid), "T");
    await second.resume();
    assert.equal(await ask(second, "GET", "k"), "1");

    const killed = first.pid;
    await first.kill();
    assert.deepEqual([stateOf(killed), first.pid], [undefined, undefined]);
    await assert.rejects(first.pause(), /cannot pause n1: node n1 is down/);
    const replaced = third.pid;
    await third.restart();
    assert.equal(stateOf(replaced), undefined);
    await assert.rejects(ask(first, "PING"), /Connection is closed/);
    await first.restart();
    assert.notEqual(stateOf(first.pid), undefined);
    assert.equal(await ask(first, "GET", "k"), "1");

    await third.pause();
    const left = cluster.nodes.map((node) => node.pid);
    await Promise.all([cluster.stop(), cluster.stop()]);
    assert.deepEqual([...left.filter(stateOf), existsSync(first.log), first.pid], [false, undefined]);
    await assert.rejects(first.restart(), /the cluster has been stopped/);
  },

  async outage() {
    await using cluster = await startCluster();
    assert.equal(await ask(cluster, "INCR", "k"), 1);
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    // The first has no quorum, and must not wait for one.
    for (const node of cluster.nodes) await node.restart();
    assert.equal(await ask(cluster, "GET", "k"), "1");
    await Promise.all(cluster.nodes.map((node) => node.restart()));
    assert.equal(await ask(cluster, "GET", "k"), "1");
  },

  async minority() {
    await using cluster = await startCluster({ nodes: 5, mode: "available" });
    const strong = { url: `${cluster.url}/1` };
    assert.equal(await ask(strong, "INCR", "k"), 1);
    await Promise.all(cluster.nodes.map((node) => node.pause()));
    // With three of the five, some partitions have no quorum yet.
    for (const node of cluster.nodes) await node.resume();
    assert.equal(await ask(strong, "GET", "k"), "1");
  },

  async options() {
    await assert.rejects(startCluster({ nodes: 0 }), /`nodes` must be a whole number from 1 to 16, not 0/);
    await assert.rejects(startCluster({ mode: "fast" }), /`mode` must be one of .*, not 'fast'/);
    await assert.rejects(startCluster({ port: 7379 }), /no option `port`/);
    await assert.rejects(startCluster(3), /takes an object/);
    const folder = process.env.TMPDIR;
    process.env.TMPDIR = `${folder}/missing`;
    await assert.rejects(startCluster(), /cannot start the cluster: .*no temporary folder can be created/);
    process.env.TMPDIR = folder;

    let pid;
    {
      await using strong = await startCluster({ nodes: 1, mode: "strong" });
      const [node, ...others] = strong.nodes;
      assert.deepEqual(others, []);
      assert.match(String(await ask({ url: `redis://${node.host}:${node.clusterPort}` }, "INFO", "server")), /redis_mode:cluster/);
      assert.equal((await fetch(`${node.adminUrl}/readyz`)).status, 200);
      pid = node.pid;
      assert.notEqual(stateOf(pid), undefined);
    }
    assert.equal(stateOf(pid), undefined);
  },

  async forgotten() {
    await startCluster({ nodes: 1 });
    await once(new Worker('import("kvorum-server").then((it) => it.startCluster({ nodes: 1 }))', { eval: true }), "exit");
  },

  async hanging() {
    const cluster = await startCluster();
    await cluster.nodes[1].pause();
    console.log("a node is paused");
    setInterval(() => {}, 1000);
  },
};

await scenes[process.argv[2] ?? ""]();
