// Starts a cluster for a test. `kvorum demo --control` owns the processes and the data, and removes them when its input ends.
/** @import { Socket } from "node:net" */
/** @import { Cluster, ClusterNode, ClusterOptions } from "./index.js" */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { inspect } from "node:util";
import { binaryPath } from "./binary.js";

const MODES = ["redis", "strong", "available"];
const NODE_COUNT_MAX = 16;

/**
 * @typedef {object} NodeLine A node in the demo's first line.
 * @property {string} name
 * @property {number} pid
 * @property {string} host
 * @property {number} port
 * @property {string} url
 * @property {number | null} cluster_port
 * @property {string} admin_url
 * @property {string} log
 */
/** @typedef {{ event: string, order?: string, reason?: string, pid?: number | null, nodes?: NodeLine[] }} Line */

/** @param {ClusterOptions} [options] @returns {Promise<Cluster>} */
export async function startCluster(options = {}) {
  const demo = new Demo(flagsOf(options));
  const [first, ...others] = (await demo.ready()).map((line) => nodeOf(line, demo));
  if (!first) throw new Error("the demo has named no node");
  const stop = () => demo.stop();
  return { url: first.url, nodes: [first, ...others], stop, [Symbol.asyncDispose]: stop };
}

/** @param {ClusterOptions} options @returns {string[]} */
function flagsOf(options) {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw new TypeError(`startCluster takes an object such as { nodes: 3 }, not ${inspect(options)}`);
  }
  const { nodes = 3, mode = "redis", ...rest } = options;
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined) throw new TypeError(`startCluster has no option \`${unknown}\`; it has \`nodes\` and \`mode\``);
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODE_COUNT_MAX) {
    throw new RangeError(`\`nodes\` must be a whole number from 1 to ${NODE_COUNT_MAX}, not ${inspect(nodes)}`);
  }
  if (!MODES.includes(mode)) throw new RangeError(`\`mode\` must be one of ${inspect(MODES)}, not ${inspect(mode)}`);
  return [`--nodes=${nodes}`, `--mode=${mode}`];
}

/** @param {NodeLine} line @param {Demo} demo @returns {ClusterNode} */
function nodeOf(line, demo) {
  const { name, url, host, port, log } = line;
  /** @type {number | undefined} */
  let pid = line.pid;
  /** @param {string} verb */
  const order = async (verb) => {
    pid = (await demo.order(`${verb} ${name}`)).pid ?? undefined;
  };
  return {
    name,
    url,
    host,
    port,
    clusterPort: line.cluster_port ?? undefined,
    adminUrl: line.admin_url,
    log,
    get pid() {
      return demo.hasEnded ? undefined : pid;
    },
    kill: () => order("kill"),
    pause: () => order("pause"),
    resume: () => order("resume"),
    restart: () => order("restart"),
  };
}

/** The process of `kvorum demo`. It keeps this one alive only while a call waits for it. */
class Demo {
  hasEnded = false;
  #child;
  /** @type {Promise<void>} */
  #ended;
  /** @type {({ order: string | undefined } & PromiseWithResolvers<Line>)[]} Oldest first. The first line answers no order. */
  #waiting = [];
  #isStopping = false;
  #isReady = false;
  /** What it has written to stderr during the start. */
  #complaints = "";
  /** @type {string | undefined} Why it has ended, if not in order. */
  #failure;

  /** @param {string[]} flags */
  constructor(flags) {
    // In a session of its own it outlives a SIGKILL to the runner's whole process group, and can clean up.
    const child = spawn(binaryPath(), ["demo", "--port=0", "--json", "--control", ...flags], { detached: true });
    this.#child = child;
    child.on("error", (error) => (this.#failure = error.message));
    // A write fails only if the demo has ended, which "close" reports.
    child.stdin.on("error", () => {});
    child.stderr.setEncoding("utf8").on("data", (text) => (this.#isReady ? process.stderr.write(text) : (this.#complaints += text)));
    createInterface({ input: child.stdout }).on("line", (text) => this.#onLine(JSON.parse(text)));
    this.#ended = new Promise((resolve) => child.on("close", (status, signal) => resolve(this.#onClose(status, signal))));
  }

  /** @returns {Promise<NodeLine[]>} */
  async ready() {
    const { nodes = [] } = await this.#answerTo(undefined);
    this.#isReady = true;
    return nodes;
  }

  /** @param {string} order @returns {Promise<Line>} */
  async order(order) {
    if (this.#isStopping || this.hasEnded) throw this.#errorOf(order);
    this.#child.stdin.write(`${order}\n`);
    return this.#answerTo(order);
  }

  /** @returns {Promise<void>} */
  async stop() {
    this.#isStopping = true;
    this.#keepAlive();
    this.#child.stdin.end();
    await this.#ended;
    if (this.#failure) throw this.#errorOf("stop the cluster in order");
  }

  /** @param {string | undefined} order @returns {Promise<Line>} */
  #answerTo(order) {
    /** @type {PromiseWithResolvers<Line>} */
    const answer = Promise.withResolvers();
    this.#waiting.push({ order, ...answer });
    this.#keepAlive();
    return answer.promise;
  }

  /** @param {Line} line */
  #onLine(line) {
    const call = this.#waiting.find(({ order }) => order === line.order);
    this.#waiting = this.#waiting.filter((other) => other !== call);
    this.#keepAlive();
    if (line.event === "failed") call?.reject(this.#errorOf(line.order, line.reason));
    else call?.resolve(line);
  }

  /** @param {number | null} status @param {NodeJS.Signals | null} signal */
  #onClose(status, signal) {
    this.hasEnded = true;
    if (status !== 0) this.#failure ??= this.#complaints.trim() || `kvorum demo has ended with ${signal ?? `status ${status}`}`;
    for (const { order, reject } of this.#waiting.splice(0)) reject(this.#errorOf(order));
  }

  /** @param {string} what @param {string} why @returns {Error} */
  #errorOf(what = "start the cluster", why = this.#failure ?? "the cluster has been stopped") {
    return new Error(`cannot ${what}: ${why}`);
  }

  #keepAlive() {
    const pipes = /** @type {Socket[]} */ ([this.#child.stdout, this.#child.stderr]);
    const isNeeded = this.#isStopping || this.#waiting.length > 0;
    for (const handle of [this.#child, ...pipes]) handle[isNeeded ? "ref" : "unref"]();
  }
}
