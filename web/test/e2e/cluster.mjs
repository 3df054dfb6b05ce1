/** Native processes of the server, for the page to look at. */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as after_ms } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { open, PATIENCE_MS, shows } from "./harness.mjs";
import { freePorts } from "./ports.mjs";

const BINARY = process.env.KVORUM_BIN ?? fileURLToPath(new URL("../../../target/debug/kvorum", import.meta.url));

/** No test here is about time-outs, and a busy machine can take longer than the default of 0.9 seconds. */
const PATIENT = ["--request-time", "60000"];

/** What the page shows of a sound cluster. The disk of the machine may be low, which nodes rightly report. */
export const HEALTHY = "[data-health=healthy], [data-problem=disk-low]";

export class Node {
  constructor(name, folder, [listen, admin, peer], first, flags = []) {
    Object.assign(this, { name, folder, first, flags, listen: `127.0.0.1:${listen}`, admin: `127.0.0.1:${admin}`, peer: `127.0.0.1:${peer}` });
  }
  start(variables = {}) {
    const mode = this.flags.includes("--mode") ? [] : ["--mode", "available"];
    const way = this.first === null ? ["--bootstrap", ...mode] : ["--join", this.first.peer];
    const { name, listen, admin, peer } = this;
    const data = join(this.folder, name);
    const options = ["--data", data, "--name", name, "--listen", listen, "--admin", admin, "--peer", peer, "--memory", "256M", ...PATIENT, ...way, ...this.flags];
    this.process = spawn(BINARY, ["server", ...options], { stdio: ["ignore", "ignore", "pipe"], env: { ...process.env, ...variables } });
    this.words = "";
    this.process.stderr.on("data", (bytes) => (this.words = (this.words + bytes).slice(-4_000)));
  }
  async stop(signal = "SIGKILL") {
    if (this.process === undefined || this.process.exitCode !== null || this.process.signalCode !== null) return;
    const gone = new Promise((resolve) => this.process.once("exit", resolve));
    this.process.kill(signal);
    await gone;
  }
  async status() {
    try {
      return await (await fetch(`http://${this.admin}/status`)).json();
    } catch {
      return null; // Not up yet.
    }
  }
  /** One that has just started serves pages that may speak to nobody else: it does not know the others yet. */
  async knowsAll(count) {
    const deadline = Date.now() + PATIENCE_MS;
    while ((await this.status())?.nodes?.length !== count) {
      assert(Date.now() < deadline, `${this.name} does not know its cluster: ${this.words}`);
      await after_ms(50);
    }
  }
  /** As `kvorum import` does it; `sent` says when it is over. */
  async import(rows) {
    const file = join(this.folder, "rows.jsonl");
    await writeFile(file, rows.map((row) => `${JSON.stringify(row)}\n`).join(""));
    const process = spawn(BINARY, ["import", file, "--key", "key", "--admin", `http://${this.admin}`], { stdio: "ignore" });
    return { sent: new Promise((resolve) => process.once("exit", resolve)) };
  }
  put(key, value) {
    return fetch(`http://${this.admin}/kv/${encodeURIComponent(key)}`, { method: "PUT", body: value });
  }
}

/** Runs another command of the binary to its end, and returns what it printed. */
export function kvorum(...words) {
  return execFileSync(BINARY, words, { encoding: "utf8", env: { ...process.env, KVORUM_ADMIN: "" } });
}

/** Three with a password, whose connections are all encrypted. */
export async function threeGuarded(folder, password) {
  const [ports, certs, file] = [await freePorts(9), join(folder, "certs"), join(folder, "password")];
  await writeFile(file, password);
  kvorum("cert", "ca", "--certs", certs);
  kvorum("cert", "node", "127.0.0.1", "--certs", certs);
  const flags = ["--certs", certs, "--password-file", file];
  const nodes = [];
  for (const [index, name] of ["n1", "n2", "n3"].entries()) {
    nodes.push(new Node(name, folder, ports.slice(index * 3, index * 3 + 3), nodes[0] ?? null, flags));
    nodes[index].start();
  }
  const deadline = Date.now() + PATIENCE_MS;
  const areUp = () => {
    try {
      const { nodes: members } = JSON.parse(kvorum("status", "--json", "--admin", nodes[0].admin, ...flags));
      return members.length === 3 && members.every(({ state }) => state === "up");
    } catch {
      return false; // Not up yet.
    }
  };
  while (!areUp()) {
    assert(Date.now() < deadline, `three nodes do not form: ${nodes.map((node) => node.words).join("\n")}`);
    await after_ms(100);
  }
  return nodes;
}

/** Nodes that know each other and hold their partitions. */
export async function startNodes(count, folder, flags = []) {
  const ports = await freePorts(3 * count);
  const nodes = [];
  for (let index = 0; index < count; index++) {
    nodes.push(new Node(`n${String(index + 1)}`, folder, ports.slice(index * 3, index * 3 + 3), nodes[0] ?? null, flags));
    nodes[index].start();
  }
  const deadline = Date.now() + PATIENCE_MS;
  const isReady = (status) => status?.nodes?.length === count && status.nodes.every((node) => String(node.state).toLowerCase() === "up" && node.answers) && status.moving === 0;
  while (!isReady(await nodes[0].status())) {
    assert(Date.now() < deadline, `the nodes do not form: ${nodes.map((node) => node.words).join("\n")}`);
    await after_ms(100); // Outside of the page there is nothing to wait on.
  }
  return nodes;
}

export const threeNodes = (folder, flags = []) => startNodes(3, folder, flags);

/** The page that a node serves, once it is attached to all three. */
export async function openLive(browser, node, options = {}) {
  // Named in the address: a page that has to ask who serves it does not wait long for a busy machine.
  const tab = await open(browser, `http://${node.admin}/?live=${node.admin}`, options);
  await shows(tab.page, () => window.kvorum.scene.live?.status === "attached" && window.kvorum.scene.picture?.nodes.length === 3);
  return tab;
}
