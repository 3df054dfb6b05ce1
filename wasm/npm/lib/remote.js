import { KvorumError } from "./errors.js";
import { Link } from "./link.js";
import { whole } from "./load.js";
import { unpacked } from "./pages.js";
import { privateFiles } from "./pool.js";
import { checkPlace, errorOf, lost, released } from "./topic.js";

/** A packet ends when its values have so many bytes. */
const PACKET_BYTES = 1 << 20;

/**
 * @typedef {import("./engine.js").Bounds} Bounds
 * @typedef {import("./engine.js").Operation} Operation
 * @typedef {{ session: number, number: number }} Thing A cursor or a snapshot that the leader keeps for this tab.
 * @typedef {object} Watcher
 * @property {number} watch
 * @property {Bounds} range
 * @property {import("./engine.js").Listener} listener
 * @property {Asked} asked the request that begins it at the present leader
 * @typedef {object} Asked A request without an answer.
 * @property {import("./leader.js").Request} request
 * @property {number} bytes
 * @property {number | undefined} serial its number among the writes of this tab, if it is one
 * @property {boolean} isBound it names a thing, so no other leader can answer it
 * @property {boolean} isSent to the present leader
 * @property {boolean} mayBeDone it was sent to some leader
 * @property {Promise<any>} promise
 * @property {(result: unknown) => void} resolve
 * @property {(error: unknown) => void} reject
 */

/**
 * A store in a browser's private file system, as one tab has it. It has the methods of `Engine`, and asks the worker that
 * leads: that of this tab or that of another one, which `link.js` finds.
 *
 * When a leader goes, the next one is asked whatever has no answer yet. It does no write twice (`receipts.js`). Watches go on
 * there after a `reset`; only cursors and snapshots are lost.
 */
export class Remote {
  storage = "opfs";
  #durability;
  /** @type {Link} */
  #link;
  /** @type {Map<number, Asked>} By number, in order. */
  #asked = new Map();
  /** @type {Asked[]} */
  #unsent = [];
  /** @type {Map<number, Watcher>} */
  #watchers = new Map();
  #next = 1;
  #nextSerial = 1;
  #isPosting = false;
  /** @type {KvorumError | null} Why no call will succeed any more. */
  #problem = null;
  /** Cursors and snapshots that are no more. */
  #released = new WeakSet();
  /** @type {Promise<void> | null} */
  #closed = null;
  #opened = withResolvers();
  /** @type {FinalizationRegistry<Thing>} */
  #forgotten = new FinalizationRegistry((thing) => this.#free(thing));

  /** @param {import("./link.js").Options & { durability: import("./engine.js").Durability }} options */
  static async open(options) {
    checkPlace(options.name);
    await privateFiles();
    const remote = new Remote({ ...options, wasm: await sendable(options.wasm ?? whole.given) });
    try {
      await remote.#link.start();
      await remote.#opened.promise;
    } catch (error) {
      remote.#link.end();
      throw error;
    }
    return remote;
  }
  /** @param {Parameters<typeof Remote.open>[0]} options */
  constructor(options) {
    this.#durability = options.durability;
    this.#link = new Link(options, {
      onLeader: (hasReceipts) => this.#onLeader(hasReceipts),
      onReady: () => this.#post(),
      onAnswer: (message) => this.#onAnswer(message),
      onTrouble: (error) => this.#failAll(error),
      onEnded: (error) => this.#end(error),
      isWaiting: () => this.#asked.size > 0 || this.#link.session === 0,
    });
  }

  /** @param {Operation[]} operations */
  async write(operations) {
    const only = operations.length === 1 ? operations[0] : undefined;
    await this.#write("write", only?.type === "put" ? [{ ...only, key: alone(only.key), value: alone(only.value) }] : operations, undefined);
  }
  /** @param {Operation} operation @param {Uint8Array | undefined} expected */
  async swap(operation, expected) {
    return this.#write("swap", [operation], expected);
  }
  /** @param {Uint8Array[]} keys @param {Thing} [snapshot] */
  async getMany(keys, snapshot) {
    return this.#read("getMany", { keys: keys.length === 1 ? keys.map(alone) : keys, snapshot });
  }
  /** @param {Uint8Array} key @param {Thing} [snapshot] */
  async has(key, snapshot) {
    return this.#read("has", { keys: key, snapshot });
  }
  /** @param {Bounds & { reverse: boolean, limit: number, snapshot?: Thing }} range */
  async begin(range) {
    const { cursor, page } = await this.#read("begin", range);
    return { cursor: cursor && this.#thing(cursor), page: unpacked(page) };
  }
  /** @param {Thing} cursor */
  async page(cursor) {
    return unpacked(await this.#ask("page", this.#number(cursor), { isBound: true }).promise);
  }
  /** @param {Bounds & { snapshot?: Thing }} range */
  async count(range) {
    return this.#read("count", range);
  }
  /** @param {Bounds} range @param {import("./engine.js").Listener} listener */
  async watch(range, listener) {
    const watch = this.#next;
    const watcher = { watch, range, listener, asked: this.#ask("watch", { watch, range }) };
    this.#watchers.set(watch, watcher);
    return watcher;
  }
  async snapshot() {
    return this.#thing(await this.#ask("snapshot").promise);
  }
  /** @param {Thing | Watcher} what */
  release(what) {
    if ("watch" in what) {
      this.#watchers.delete(what.watch);
      what.asked.promise.then((thing) => this.#free(thing), () => {});
      return;
    }
    this.#released.add(what);
    this.#forgotten.unregister(what);
    this.#free(what);
  }
  async stats() {
    return this.#ask("stats").promise;
  }
  async flush() {
    await this.#ask("flush").promise;
  }
  async compact() {
    await this.#ask("compact").promise;
  }
  close() {
    // Only the first call is told that something went wrong.
    if (this.#closed !== null) return this.#closed.catch(() => {});
    this.#closed = this.#close();
    return this.#closed;
  }

  async #close() {
    this.#endWatches(null);
    // What was asked before is answered before.
    await Promise.allSettled([...this.#asked.values()].filter(({ request }) => request[1] !== "watch").map(({ promise }) => promise));
    await this.#link.close();
  }
  /** @param {string} method @param {Operation[]} operations @param {Uint8Array | undefined} expected */
  #write(method, operations, expected) {
    const serial = this.#nextSerial++;
    const bytes = operations.reduce((sum, operation) => sum + (operation.type === "put" ? operation.key.length + operation.value.length : 0), 0);
    return this.#ask(method, { operations, expected, durability: this.#durability, serial }, { serial, bytes }).promise;
  }
  /** @template {{ snapshot?: Thing }} T @param {string} method @param {T} argument */
  #read(method, argument) {
    const { snapshot } = argument;
    return this.#ask(method, { ...argument, snapshot: snapshot && this.#number(snapshot) }, { isBound: snapshot !== undefined }).promise;
  }
  /**
   * Asks the leader. Requests of one turn of the event loop go out together.
   * @param {string} method @param {unknown} [argument] @param {{ serial?: number, bytes?: number, isBound?: boolean }} [more]
   */
  #ask(method, argument, { serial, bytes = 0, isBound = false } = {}) {
    if (this.#closed !== null) throw new KvorumError("CLOSED", "the store is closed");
    if (this.#problem !== null) throw this.#problem;
    const number = this.#next++;
    /** @type {Asked} */
    const asked = { request: [number, method, argument], bytes, serial, isBound, isSent: false, mayBeDone: false, ...withResolvers() };
    this.#asked.set(number, asked);
    this.#unsent.push(asked);
    this.#link.expectAnswer();
    this.#post();
    return asked;
  }
  #post() {
    if (this.#isPosting) return;
    this.#isPosting = true;
    queueMicrotask(() => {
      this.#isPosting = false;
      if (!this.#link.isReady) return;
      let [packet, bytes] = [/** @type {Asked[]} */ ([]), 0];
      for (const asked of this.#unsent.splice(0)) {
        packet.push(asked);
        bytes += asked.bytes;
        if (bytes >= PACKET_BYTES) {
          this.#send(packet);
          [packet, bytes] = [[], 0];
        }
      }
      if (packet.length > 0) this.#send(packet);
    });
  }
  /** @param {Asked[]} packet */
  #send(packet) {
    try {
      this.#link.send(packet.map(({ request }) => request), this.#firstOpenSerial());
      for (const asked of packet) asked.isSent = asked.mayBeDone = true;
    } catch (cause) {
      for (const asked of packet) this.#fail(asked, new KvorumError("NOT_DONE", `the request could not be sent to the store's worker: ${cause}`, { cause }));
    }
  }
  #firstOpenSerial() {
    for (const { serial } of this.#asked.values()) if (serial !== undefined) return serial;
    return this.#nextSerial;
  }
  /** @param {{ answers?: import("./leader.js").Answer[], watch?: number, operations?: Operation[] }} message */
  #onAnswer({ answers = [], watch, operations = [] }) {
    if (watch !== undefined) this.#watchers.get(watch)?.listener(operations);
    for (const [number, result, fault] of answers) {
      const asked = this.#asked.get(number);
      if (asked === undefined) continue;
      this.#asked.delete(number);
      const [, method, argument] = asked.request;
      if (fault !== undefined) asked.reject(errorOf(fault));
      else asked.resolve(method === "watch" ? { session: this.#link.session, number: result } : result);
      if (fault !== undefined && method === "watch") this.#watchers.get(argument.watch)?.listener([], errorOf(fault));
    }
  }
  /** @param {boolean} hasReceipts */
  #onLeader(hasReceipts) {
    const broken = [...this.#watchers.values()].filter(({ asked }) => asked.isSent);
    for (const asked of this.#asked.values()) {
      if (asked.isBound || (asked.isSent && asked.request[1] === "watch")) this.#fail(asked, lost());
      else if (asked.mayBeDone && asked.serial !== undefined && !hasReceipts) this.#fail(asked, lost());
      asked.isSent = false;
    }
    const again = [...this.#asked.values()];
    this.#unsent = [];
    for (const watcher of broken) {
      // It goes first, so it hears of the writes that are sent again, and of all that a read after the `reset` does not see.
      watcher.asked = this.#ask("watch", { watch: watcher.watch, range: watcher.range });
      watcher.listener([{ type: "reset" }]);
    }
    this.#unsent = this.#unsent.concat(again);
    this.#opened.resolve(undefined);
  }
  /** Watches are kept: they go on when somebody leads again. @param {KvorumError} error */
  #failAll(error) {
    this.#opened.reject(error);
    for (const asked of this.#asked.values()) if (asked.request[1] !== "watch") this.#fail(asked, error);
    this.#unsent = this.#unsent.filter(({ request }) => this.#asked.has(request[0]));
  }
  /** @param {Asked} asked @param {KvorumError} error why it gets no answer */
  #fail(asked, error) {
    this.#asked.delete(asked.request[0]);
    asked.reject(asked.mayBeDone && asked.serial !== undefined && error.code !== "STORAGE_REMOVED" ? inDoubt(error) : error);
  }
  /** @param {KvorumError} error */
  #end(error) {
    this.#problem = error;
    this.#failAll(error);
    this.#endWatches(error);
    this.#link.end();
  }
  /** @param {KvorumError | null} end */
  #endWatches(end) {
    const watchers = [...this.#watchers.values()];
    this.#watchers.clear();
    for (const { listener } of watchers) listener([], end);
  }
  /** What the leader keeps for this tab under a number. It is freed there when nobody here has it any more. @param {number} number */
  #thing(number) {
    const thing = { session: this.#link.session, number };
    this.#forgotten.register(thing, { ...thing }, thing);
    return thing;
  }
  /** @param {Thing} thing */
  #free({ session, number }) {
    if (session === this.#link.session && this.#closed === null && this.#problem === null) this.#ask("release", number, { isBound: true });
  }
  /** @param {Thing} thing */
  #number(thing) {
    if (this.#released.has(thing)) throw released();
    if (thing.session !== this.#link.session) throw lost();
    return thing.number;
  }
}

/**
 * Short texts share a buffer, which a message copies as a whole. That pays for a batch, and not for one key.
 * @param {Uint8Array} bytes
 */
function alone(bytes) {
  return bytes.length < bytes.buffer.byteLength ? bytes.slice() : bytes;
}

/** The module's source as another thread can have it. @param {unknown} wasm @returns {Promise<any>} */
async function sendable(wasm) {
  const source = await wasm;
  if (typeof Response === "function" && source instanceof Response) return source.arrayBuffer();
  return typeof source === "string" || source instanceof URL ? new URL(source, globalThis.location?.href).href : source;
}

/** @param {KvorumError} cause */
function inDoubt(cause) {
  return new KvorumError("IN_DOUBT", `this write was sent and got no answer, so it was done or not; read to see (${cause.message})`, { cause });
}

function withResolvers() {
  /** @type {(result: unknown) => void} */
  let resolve = () => {};
  /** @type {(error: unknown) => void} */
  let reject = () => {};
  /** @type {Promise<any>} */
  const promise = new Promise((done, fail) => ([resolve, reject] = [done, fail]));
  promise.catch(() => {}); // Whoever waits for it hears of it.
  return { promise, resolve, reject };
}
