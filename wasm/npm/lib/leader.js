import { KvorumError, removed } from "./errors.js";
import { packed } from "./pages.js";
import { channelOf, commonChannel, faultOf, lost, openLock } from "./topic.js";

/** What this much of the work in the background needs is opened ahead. */
const GROWTH_MIN = 64;
const GROWTH_TRIES = 6;
/** These may take long, so the other answers of their packet do not wait for them. */
const SLOW = new Set(["count", "compact"]);

/**
 * @typedef {[number: number, method: string, argument: any]} Request
 * @typedef {[number: number, result: unknown, fault: ReturnType<typeof faultOf> | undefined]} Answer
 * @typedef {object} Packet Requests that a tab made at the same time.
 * @property {Request[]} packet
 * @property {number} session which the answers repeat: a tab begins a new one with each leader
 * @property {number} settled the tab has the answers of all its writes below this number
 * @typedef {object} Tab
 * @property {string} id
 * @property {(message: object) => void} post
 * @property {Map<number, any>} things its cursors, snapshots and watches
 * @property {boolean} isGone
 * @typedef {object} Parts
 * @property {import("./engine.js").Engine} engine
 * @property {import("./pool.js").Pool} pool
 * @property {import("./receipts.js").Receipts} receipts
 * @property {import("./presence.js").Presence} presence
 * @typedef {object} Own The worker that leads.
 * @property {string} id
 * @property {string} tab the tab that it belongs to
 * @property {(message: object) => void} post to that tab
 * @property {() => void} onStopped called when the module has stopped for good: another worker has to go on
 * @property {() => void} onReleased called when a cursor or a snapshot has ended
 */

/** Serves one engine to all tabs. Cursors and snapshots stay here, and tabs name them by numbers. */
export class Leader {
  #name;
  #own;
  #parts;
  #common;
  #inbox;
  /** @type {Map<string, Tab>} */
  #tabs = new Map();
  /** Packets begin one after the other, for files are opened between them. It never fails. */
  #last = Promise.resolve();
  /** @type {Set<Promise<void>>} Answers that are still to be posted. */
  #answering = new Set();
  /** Aborted when this one closes. */
  #closing = new AbortController();
  #next = 1;

  /** @param {string} name of the store @param {Own} own @param {Parts} parts */
  constructor(name, own, parts) {
    this.#name = name;
    this.#own = own;
    this.#parts = parts;
    this.#tabs.set(own.tab, { id: own.tab, post: own.post, things: new Map(), isGone: false });
    for (const tab of parts.receipts.tabs()) this.#tab(tab);
    this.#common = commonChannel(name);
    // A tab that opens the store after the site's data was cleared must not follow this leader.
    this.#common.onmessage = ({ data }) => data.ask && parts.presence.look().then(() => this.#announce());
    this.#inbox = channelOf(name, `leader:${own.id}`);
    this.#inbox.onmessage = ({ data }) => data.packet && this.receive(data.from, data);
    this.#announce();
  }
  /** Whether the next leader would do worse: it has no cursors and snapshots of this one, and may not open at a full quota. */
  get shouldStay() {
    if (this.#parts.engine.isRefusing) return true;
    return [...this.#tabs.values()].some(({ things }) => [...things.values()].some((thing) => typeof thing !== "function"));
  }
  /** Begins what a packet asks for, in order, and answers when all of it is done. @param {string} from @param {Packet} packet */
  receive(from, packet) {
    if (this.#closing.signal.aborted) return; // The tab asks the next leader.
    const tab = this.#tab(from);
    this.#last = this.#last.then(() => this.#serve(tab, packet)).catch(() => this.#own.onStopped());
  }
  /** Answers what has begun, and closes the store. @param {{ isHurried: boolean }} options */
  async close(options) {
    this.#closing.abort();
    this.#common.close();
    this.#inbox.close();
    await this.#last;
    try {
      await this.#parts.engine.close(options);
    } finally {
      await Promise.all(this.#answering);
      for (const tab of this.#tabs.values()) this.#forget(tab);
    }
  }

  #announce() {
    if (this.#closing.signal.aborted) return;
    const { receipts, presence } = this.#parts;
    const { store, term } = receipts;
    this.#common.postMessage(presence.isRemoved ? { removed: store } : { leader: this.#own.id, tab: this.#own.tab, store, term });
  }
  /** @param {Tab} tab @param {Packet} packet */
  async #serve(tab, { packet, session, settled }) {
    const looking = this.#parts.presence.lookForRead();
    if (looking !== undefined) await looking;
    if (this.#parts.pool.isShort) await this.#grow();
    this.#parts.receipts.settle(tab.id, settled);
    const answers = [];
    for (const [number, method, argument] of packet) {
      // Awaited only if files are missing: what comes in one packet goes to the log together.
      for (let growth = GROWTH_MIN; !tab.isGone; growth *= 2) {
        try {
          const answer = answered(number, this.#do(tab, session, method, argument));
          if (SLOW.has(method)) this.#answer(tab, session, [answer]);
          else answers.push(answer);
          break;
        } catch (error) {
          const code = error instanceof KvorumError && error.retryable && (method === "write" || method === "swap") ? error.code : null;
          // Once, for a refused write leaves a removed file too.
          const mayFree = code === "STORAGE_FULL" && growth === GROWTH_MIN && this.#parts.pool.holdsSpace;
          const isShort = code === "NOT_DONE" || mayFree;
          if (!isShort || growth >= GROWTH_MIN << GROWTH_TRIES) {
            answers.push(answered(number, Promise.reject(error)));
            break;
          }
          await this.#grow(mayFree ? undefined : growth);
        }
      }
    }
    this.#answer(tab, session, answers);
  }
  /** @param {Tab} tab @param {number} session @param {Promise<Answer>[]} pending */
  #answer(tab, session, pending) {
    const posted = Promise.all(pending).then((all) => {
      this.#answering.delete(posted);
      // What the closing of this leader has cut short is asked of the next one.
      const answers = all.filter(([, , fault]) => fault?.code !== "CLOSED");
      try {
        if (answers.length > 0) tab.post({ answers, session });
      } catch (error) {
        // Too large to be copied.
        tab.post({ answers: answers.map(([number, result, fault]) => [number, undefined, fault ?? (result && faultOf(error))]), session });
      }
      if (answers.some(([, , fault]) => fault?.code === "PANICKED")) this.#own.onStopped();
      if (this.#parts.presence.isRemoved) this.#announce();
    });
    this.#answering.add(posted);
  }
  /**
   * Begins a request. What is refused at once is thrown.
   * @param {Tab} tab @param {number} session @param {string} method @param {any} argument
   * @returns {unknown}
   */
  #do(tab, session, method, argument) {
    const { engine, presence } = this.#parts;
    if (presence.isRemoved) throw removed();
    /** @param {number | undefined} number */
    const thing = (number) => {
      if (number === undefined || tab.things.has(number)) return tab.things.get(/** @type {number} */ (number));
      throw lost();
    };
    /** @param {Parameters<typeof engine.release>[0]} what */
    const keep = (what) => {
      if (tab.isGone) engine.release(what);
      else tab.things.set(this.#next, what);
      return this.#next++;
    };
    switch (method) {
      case "write":
      case "swap":
        return this.#write(tab, method, argument);
      case "getMany":
      case "has":
        return engine[method](argument.keys, thing(argument.snapshot));
      case "begin":
        return engine.begin({ ...argument, snapshot: thing(argument.snapshot) }).then(({ cursor, page }) => ({ cursor: cursor && keep(cursor), page: packed(page) }));
      case "page":
        return engine.page(thing(argument)).then(packed);
      case "count":
        return engine.count({ ...argument, snapshot: thing(argument.snapshot) });
      case "watch": {
        const { watch, range } = argument;
        return engine.watch(range, (operations, end) => end === undefined && tab.post({ watch, operations, session })).then(keep);
      }
      case "snapshot":
        return engine.snapshot().then(keep);
      case "release":
        if (tab.things.has(argument)) engine.release(tab.things.get(argument));
        tab.things.delete(argument);
        return this.#own.onReleased();
      case "stats":
      case "flush":
      case "compact":
        return engine[method]();
      default:
        throw new KvorumError("NOT_DONE", "the tab that leads has an older version of kvorum: load it anew");
    }
  }
  /**
   * Does a write, unless an earlier leader has done it.
   * @param {Tab} tab
   * @param {"write" | "swap"} method
   * @param {{ operations: any[], expected?: Uint8Array, durability: import("./engine.js").Durability, serial: number }} write
   */
  #write(tab, method, { operations, expected, durability, serial }) {
    const { engine, receipts } = this.#parts;
    const found = receipts.find(tab.id, serial);
    if (found === "done") return Promise.resolve(engine.write([], durability)).then(() => (method === "swap" ? { isDone: true } : undefined));
    if (found === "overtaken") {
      if (method === "swap") return engine.getMany([operations[0].key]).then(([value]) => ({ isDone: false, found: value }));
      return Promise.reject(new KvorumError("NOT_DONE", "the tab that led has refused this write and has gone: try again", { retryable: true }));
    }
    const result = method === "write" ? engine.write(operations, durability) : engine.swap(operations[0], expected, durability);
    // A swap that finds another value says so without a promise.
    if (result instanceof Promise) receipts.add(tab.id, serial, engine.ticket);
    return result;
  }
  /** @param {number} [count] */
  async #grow(count) {
    await this.#parts.pool.grow(count).catch(() => {}); // The engine says what is missing.
  }
  /** @param {string} id */
  #tab(id) {
    const known = this.#tabs.get(id);
    if (known !== undefined) return known;
    const channel = channelOf(this.#name, id);
    /** @type {Tab & { channel: BroadcastChannel }} */
    const tab = { id, post: (message) => tab.isGone || channel.postMessage(message), things: new Map(), isGone: false, channel };
    this.#tabs.set(id, tab);
    // The tab holds this lock as long as its store is open. What it has sent before it went is still done.
    const gone = navigator.locks.request(openLock(this.#name, id), { signal: this.#closing.signal }, async () => {
      await this.#last;
      this.#forget(tab);
      this.#parts.receipts.forget(id);
      this.#own.onReleased();
    });
    gone.catch(() => {}); // This leader has closed.
    return tab;
  }
  /** @param {Tab & { channel?: BroadcastChannel }} tab */
  #forget(tab) {
    tab.isGone = true;
    this.#tabs.delete(tab.id);
    tab.channel?.close();
    for (const what of tab.things.values()) this.#parts.engine.release(what);
    tab.things.clear();
  }
}

/** @param {number} number @param {unknown} result @returns {Promise<Answer>} */
async function answered(number, result) {
  try {
    return [number, await result, undefined];
  } catch (error) {
    return [number, undefined, faultOf(error)];
  }
}
