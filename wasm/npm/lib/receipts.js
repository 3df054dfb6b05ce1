import { KvorumError } from "./errors.js";
import { NO_SPACE } from "./failures.js";
import { sumOf } from "./pool.js";

/** The engine ignores a file of this name. */
const FILE = "receipts";
/** The length of the JSON that follows, and a sum over it. */
const HEAD_BYTES = 8;
/** Taken when the store is opened, so that a full quota leaves room for receipts. */
const RESERVED_BYTES = 16 << 10;

const encoder = new TextEncoder();

/** @typedef {[first: number, last: number, lastTicket: number]} Run Writes of a tab that got consecutive tickets. */

/**
 * Which writes of which tab are in the store, so that a tab can send a write again when its leader has gone without an answer.
 *
 * Each tab numbers its writes, and the engine gives each batch a ticket. The pairs are written to a file of their own before the
 * batch reaches the log. The next leader drops those whose ticket is beyond the end of the log; the others were done. The file
 * is never synced, for a power cut also ends all tabs that could ask.
 *
 * A second write for each commit would cost a quarter of the speed. So the file says that the last run goes on to the end of the
 * log, and is written only when that stops being true.
 */
export class Receipts {
  /** @type {string} Tells this store from an earlier one of the same name that was removed. */
  store;
  /** @type {number} Counts the leaders of this store. */
  term;
  #pool;
  #file;
  /** @type {Map<string, Run[]>} */
  #tabs = new Map();
  /** @type {Run | null} The run that has the newest ticket. */
  #open = null;
  #isChanged = true;

  /**
   * @param {import("./pool.js").Pool} pool
   * @param {number} ticket the last one that the engine has found
   */
  constructor(pool, ticket) {
    this.#pool = pool;
    this.#file = pool.open(FILE, !pool.list().includes(FILE));
    if (this.#file < 0) throw notWritten(this.#file);
    const { store, term, tabs, open } = this.#read() ?? { store: crypto.randomUUID(), term: 0, tabs: [], open: null };
    [this.store, this.term] = [store, term + 1];
    for (const [tab, runs] of tabs) {
      const found = runs.map(([first, last, at], index) => {
        const end = tab === open && index === runs.length - 1 ? ticket : Math.min(at, ticket);
        return /** @type {Run} */ ([first, last + end - at, end]);
      });
      this.#tabs.set(tab, found.filter(([first, last]) => first <= last));
    }
    if (pool.size(this.#file) < RESERVED_BYTES) pool.truncate(this.#file, RESERVED_BYTES);
    const written = this.#write();
    if (written < 0) throw notWritten(written);
    pool.beforeWrite = () => this.#write();
    pool.beforeOwnBatch = () => this.interrupt();
  }

  /** The tabs that have receipts. */
  tabs() {
    return [...this.#tabs.keys()];
  }
  /** @param {string} tab @param {number} serial the number of its write @param {number} ticket */
  add(tab, serial, ticket) {
    const runs = this.#tabs.get(tab) ?? [];
    const run = runs.at(-1);
    if (run === this.#open && run[1] + 1 === serial && run[2] + 1 === ticket) {
      [run[1], run[2]] = [serial, ticket];
      return;
    }
    this.#open = [serial, serial, ticket];
    runs.push(this.#open);
    this.#tabs.set(tab, runs);
    this.#isChanged = true;
  }
  /** The next ticket goes to a batch without a receipt. */
  interrupt() {
    this.#isChanged ||= this.#open !== null;
    this.#open = null;
  }
  /**
   * What became of a write. "overtaken": it was not done, and a later one of its tab was.
   * @param {string} tab @param {number} serial
   */
  find(tab, serial) {
    const runs = this.#tabs.get(tab) ?? [];
    if (serial > (runs.at(-1)?.[1] ?? 0)) return "new";
    return runs.some(([first, last]) => first <= serial && serial <= last) ? "done" : "overtaken";
  }
  /** The tab has the answers of all its writes below `serial`. @param {string} tab @param {number} serial */
  settle(tab, serial) {
    const runs = this.#tabs.get(tab) ?? [];
    while ((runs[0]?.[1] ?? serial) < serial && runs[0] !== this.#open) runs.shift();
  }
  /** @param {string} tab has closed its store, or is gone */
  forget(tab) {
    this.#tabs.delete(tab);
  }

  /** @returns {{ store: string, term: number, tabs: [string, Run[]][], open: string | null } | null} */
  #read() {
    const bytes = new Uint8Array(Math.max(this.#pool.size(this.#file), HEAD_BYTES));
    this.#pool.read(this.#file, 0, bytes);
    const view = new DataView(bytes.buffer);
    const text = bytes.subarray(HEAD_BYTES, HEAD_BYTES + view.getUint32(0));
    return text.length > 0 && sumOf(text) === view.getUint32(4) ? JSON.parse(new TextDecoder().decode(text)) : null;
  }
  /** @returns {number} below 0 if it failed */
  #write() {
    if (!this.#isChanged) return 0;
    const tabs = [...this.#tabs];
    const open = tabs.find(([, runs]) => runs.at(-1) === this.#open)?.[0] ?? null;
    const bytes = encoder.encode(" ".repeat(HEAD_BYTES) + JSON.stringify({ store: this.store, term: this.term, tabs, open }));
    const view = new DataView(bytes.buffer);
    view.setUint32(0, bytes.length - HEAD_BYTES);
    view.setUint32(4, sumOf(bytes.subarray(HEAD_BYTES)));
    this.#isChanged = false; // The pool calls this again before it writes.
    const written = this.#pool.write(this.#file, 0, bytes);
    this.#isChanged = written < 0;
    return written;
  }
}

/** @param {number} failure */
function notWritten(failure) {
  if (failure === NO_SPACE) return new DOMException("no space for a file of the store", "QuotaExceededError");
  return new KvorumError("STORAGE_UNAVAILABLE", "a file of the store cannot be written: check the disk, and open the store again");
}
