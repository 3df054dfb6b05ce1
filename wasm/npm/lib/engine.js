import { Background } from "./background.js";
import { inside } from "./changes.js";
import { KvorumError } from "./errors.js";
import { compare } from "./range.js";
import { released } from "./topic.js";

/** How often a store with `durability: "interval"` syncs. */
const INTERVAL_MS = 1_000;
/** So many pages are counted before others have their turn. */
const COUNTED_PAGES = 64;
/** Thrown within this file by a write for which the engine has no room yet. */
const NO_ROOM = Symbol("no room");

/**
 * @typedef {typeof import("../dist/kvorum_store.js")} Bindings
 * @typedef {import("../dist/kvorum_store.js").Store} Handle
 * @typedef {import("../dist/kvorum_store.js").Snapshot} Snapshot
 * @typedef {import("../dist/kvorum_store.js").Cursor} Cursor
 * @typedef {import("../index.js").Durability} Durability
 * @typedef {{ from: Uint8Array, to: Uint8Array | undefined }} Bounds
 * @typedef {{ type: "put", key: Uint8Array, value: Uint8Array, ttlMs?: number }
 *   | { type: "del", key: Uint8Array } | ({ type: "clear" } & Bounds)} Operation
 * @typedef {(operations: (Operation | { type: "reset" })[], end?: unknown) => void} Listener `end` is `null` when the store is
 *   closed, or else an error
 * @typedef {{ isDone: true } | { isDone: false, found: Uint8Array | undefined }} Swapped
 */
/**
 * @typedef {object} Host What an engine needs from the place that it runs in.
 * @property {"memory" | "file" | "opfs"} storage
 * @property {number} tendBytes how much background work a commit does at most
 * @property {() => Promise<void>} pause lets other tasks run
 * @property {(isSynced: boolean) => Promise<void> | void} confirm called before a commit is acknowledged; fails with
 *   `STORAGE_REMOVED` if the files are gone
 * @property {() => Promise<void> | void} [onSettled] called when background work has ended
 * @property {() => Promise<number>} [synced] the outcome of the syncs that the module has just started in another thread
 * @property {() => Promise<void> | void} end lets the files go
 */

/**
 * An engine of the module in this thread. What `Store` asks of it, a page asks of another thread's by `remote.js`. It keeps the
 * bytes that it is given, so nobody may change them afterwards.
 *
 * Writes of one turn of the event loop go to the log together. Where another thread syncs, all writes that come during one sync
 * share the next.
 */
export class Engine {
  #module;
  #handle;
  /** @type {import("../dist/kvorum_store.js").WriteBatch | undefined} Used for every write. */
  #batch;
  #host;
  #durability;
  #background;
  /** @type {Promise<void> | null} The commit that the writes of this turn wait for. */
  #commit = null;
  /** Whether one of them wants it synced. */
  #isSynced = false;
  /** @type {Promise<void> | null} The sync in another thread that has not begun yet. */
  #nextSync = null;
  /** Ends, and never fails, when all syncs so far have ended. */
  #lastSync = Promise.resolve();
  /** @type {Promise<void> | null} Ends with the last call that waits behind a write for which the engine has no room yet. */
  #queue = null;
  /** @type {Set<{ range: Bounds, listener: Listener }>} */
  #watchers = new Set();
  /** @type {Operation[]} What the watchers are told after the next commit. */
  #changes = [];
  /** Cursors and snapshots that are no more. */
  #released = new WeakSet();
  /** @type {KvorumError | null} The files were removed. */
  #removed = null;
  /** @type {Promise<void> | null} */
  #closed = null;
  /** @type {ReturnType<typeof setInterval> | undefined} */
  #timer;

  /**
   * @param {import("./load.js").Module<Bindings>} module
   * @param {Handle} handle one of that module's
   * @param {Host} host
   * @param {Durability} [durability] of writes that do not say it; none in memory
   */
  constructor(module, handle, host, durability) {
    this.#module = module;
    this.#handle = handle;
    this.#host = host;
    this.storage = host.storage;
    this.#durability = durability;
    this.#background = new Background((body) => module.call(() => body(handle)), host);
    if (durability === "interval") {
      // If it fails, the next write is refused and says why.
      this.#timer = setInterval(() => this.#commitSoon(true).catch(() => {}), INTERVAL_MS);
      this.#timer.unref?.(); // What was written survives the end of the process.
    }
  }

  /** The number of the last batch that was written. */
  get ticket() {
    return this.#module.call(() => this.#handle.ticket());
  }
  /** Whether a write would be refused now. */
  get isRefusing() {
    return this.#module.call(() => this.#handle.isRefusing());
  }
  /**
   * Does all changes or none. Every later call sees them, and they are done when the promise is. What is refused at once is thrown.
   * @param {Operation[]} operations
   * @returns {Promise<void> | void}
   */
  write(operations, durability = this.#durability) {
    return this.#inOrder((isLastTry) => this.#write(operations, durability, isLastTry));
  }
  /**
   * Does a put or a del if its key has the expected value.
   * @param {Operation & { key: Uint8Array }} operation
   * @param {Uint8Array | undefined} expected
   * @returns {Promise<Swapped> | Swapped}
   */
  swap(operation, expected, durability = this.#durability) {
    return this.#inOrder((isLastTry) => {
      const found = this.#module.call(() => this.#handle.get(operation.key));
      const isSame = found === undefined || expected === undefined ? found === expected : compare(found, expected) === 0;
      if (!isSame) return /** @type {Swapped} */ ({ isDone: false, found });
      return Promise.resolve(this.#write([operation], durability, isLastTry)).then(() => /** @type {Swapped} */ ({ isDone: true }));
    });
  }
  /** @param {Uint8Array[]} keys @param {Snapshot} [snapshot] */
  async getMany(keys, snapshot) {
    return this.#read(snapshot, (handle) => keys.map((key) => (snapshot === undefined ? handle.get(key) : handle.getAt(snapshot, key))));
  }
  /** @param {Uint8Array} key @param {Snapshot} [snapshot] */
  async has(key, snapshot) {
    return this.#read(snapshot, (handle) => (snapshot === undefined ? handle.has(key) : handle.hasAt(snapshot, key)));
  }
  /**
   * Begins to read a range, perhaps of a snapshot: a cursor, or `null` if that was all, and the first entries, three items for
   * each: key, value, when it expires.
   * @param {Bounds & { reverse: boolean, limit: number, snapshot?: Snapshot }} range
   */
  async begin(range) {
    return this.#read(range.snapshot, (handle, module) => {
      const cursor = cursorOf(module, range);
      const [page, isDone] = [handle.page(cursor), cursor.isDone];
      if (isDone) cursor.free();
      return { cursor: isDone ? null : cursor, page };
    });
  }
  /** The next entries; none at the end. @param {Cursor} cursor */
  async page(cursor) {
    return this.#call((handle) => handle.page(cursor));
  }
  async snapshot() {
    return this.#read(undefined, (handle) => handle.snapshot());
  }
  /**
   * Ends a cursor, a snapshot or a watch. One of the first two that is forgotten ends when it is collected.
   * @param {Cursor | Snapshot | (() => unknown)} what
   */
  release(what) {
    this.#released.add(what);
    if (typeof what === "function") what();
    else this.#module.call(() => what.free());
  }
  /** @param {Bounds & { snapshot?: Snapshot }} range */
  async count(range) {
    return this.#read(range.snapshot, (_, module) => this.#count(cursorOf(module, { ...range, reverse: false, limit: 0xffff_ffff })));
  }
  /**
   * Tells `listener` the operations that change something in a range, until what is returned is released.
   * @param {Bounds} range
   * @param {Listener} listener
   */
  async watch(range, listener) {
    return this.#call(() => {
      const watcher = { range, listener };
      this.#watchers.add(watcher);
      return () => this.#watchers.delete(watcher);
    });
  }
  async stats() {
    return this.#read(undefined, (handle) => handle.stats());
  }
  /** Makes durable what was written so far. */
  async flush() {
    await this.#inOrder(() => (this.#durability === undefined ? undefined : this.#commitSoon(true)));
  }
  /** Gives back the space of what was removed, replaced or has expired. */
  async compact() {
    await this.#read(undefined, (handle) => handle.wake(true));
    await this.#background.settle(() => this.#closed !== null);
    this.#assertOpen();
    await this.#confirm(true);
    this.#call((handle) => handle.checkWork());
  }
  /** @param {{ isHurried?: boolean }} [options] `isHurried` leaves it to the next start to give space back */
  close({ isHurried = false } = {}) {
    // Only the first call is told that something went wrong.
    if (this.#closed !== null) return this.#closed.catch(() => {});
    this.#closed = this.#close(isHurried);
    return this.#closed;
  }

  /** @param {boolean} isHurried */
  async #close(isHurried) {
    clearInterval(this.#timer);
    await this.#queue;
    await this.#commit?.catch(() => {}); // Told to whoever wrote.
    // Whether the last writes are durable is told below.
    if (this.#host.synced !== undefined) await this.#commitSoon(true).catch(() => {});
    this.#endWatches(null);
    try {
      if (!isHurried && this.#durability !== undefined && this.#removed === null) await this.#giveSpaceBack();
      await this.#background.stop();
      this.#module.call(() => this.#handle.close());
    } catch (error) {
      if (this.#removed === null) throw error;
    } finally {
      try {
        this.#module.call(() => [this.#batch, this.#handle].forEach((what) => what?.free()));
      } finally {
        await this.#host.end();
      }
    }
  }
  async #giveSpaceBack() {
    if (this.#module.call(() => this.#handle.hasGarbage())) this.#module.call(() => this.#handle.wake(false));
    await this.#background.settle(() => !this.#module.call(() => this.#handle.isReclaiming()));
  }

  /** @param {Cursor} cursor */
  async #count(cursor) {
    try {
      for (let [total, pages] = [0, 1]; ; pages += 1) {
        const count = this.#module.call(() => this.#handle.skip(cursor));
        if (count === 0) return total;
        total += count;
        if (pages % COUNTED_PAGES !== 0) continue;
        await this.#host.pause();
        this.#assertOpen();
      }
    } finally {
      this.release(cursor);
    }
  }
  /** @param {Operation[]} operations @param {Durability | undefined} durability @param {boolean} isLastTry */
  #write(operations, durability, isLastTry) {
    const batch = (this.#batch ??= this.#module.call(({ WriteBatch }) => new WriteBatch()));
    try {
      const isTaken = this.#module.call(() => {
        for (const operation of operations) {
          if (operation.type === "put") batch.put(operation.key, operation.value, operation.ttlMs);
          else if (operation.type === "del") batch.del(operation.key);
          else batch.clear(operation.from, operation.to);
        }
        return this.#handle.write(batch, isLastTry);
      });
      if (!isTaken) throw NO_ROOM;
    } finally {
      this.#module.call(() => batch.reset());
    }
    if (this.#watchers.size > 0) for (const operation of operations) this.#changes.push(operation);
    if (durability !== undefined) return this.#commitSoon(durability === "always");
    this.#tell(this.#takeChanges());
    this.#background.onWritten();
  }
  /** @param {boolean} isSynced */
  #commitSoon(isSynced) {
    if (isSynced && this.#host.synced !== undefined) {
      if (this.#nextSync !== null) return this.#nextSync;
      // The pause lets the other requests that have arrived join in.
      this.#nextSync = this.#lastSync.then(this.#host.pause).then(() => this.#syncInBackground());
      this.#lastSync = this.#nextSync.catch(() => {});
      return this.#nextSync;
    }
    this.#isSynced ||= isSynced;
    this.#commit ??= Promise.resolve().then(() => this.#commitNow());
    return this.#commit;
  }
  #commitNow() {
    const isSynced = this.#isSynced;
    [this.#commit, this.#isSynced] = [null, false];
    try {
      this.#module.call(() => this.#handle.commit(isSynced));
    } catch (error) {
      return this.#explain(error);
    } finally {
      this.#tell(this.#takeChanges()); // What is in doubt is visible all the same.
    }
    this.#background.onWritten();
    return this.#confirm(isSynced);
  }
  async #syncInBackground() {
    this.#nextSync = null;
    const changes = this.#takeChanges();
    try {
      this.#module.call(() => this.#handle.commit(false));
      const { ticket } = this;
      const isSyncing = () => this.#module.call(() => this.#handle.syncLog(ticket));
      while (isSyncing()) {
        const outcome = (await this.#host.synced?.()) ?? 0;
        this.#module.call(() => this.#handle.onLogSynced(outcome));
      }
      await this.#confirm(true);
    } catch (error) {
      await this.#explain(error);
    } finally {
      this.#tell(changes);
    }
    this.#background.onWritten();
  }
  /** @param {boolean} isSynced */
  #confirm(isSynced) {
    if (this.#removed !== null) throw this.#removed;
    return this.#host.confirm(isSynced)?.catch((error) => {
      this.#removed ??= error;
      clearInterval(this.#timer);
      this.#endWatches(error);
      throw error;
    });
  }
  /** Fails with this error, unless its cause is that the files are gone. @param {unknown} error @returns {Promise<never>} */
  async #explain(error) {
    await this.#confirm(true);
    throw error;
  }
  #takeChanges() {
    return this.#changes.length === 0 ? null : this.#changes.splice(0);
  }
  /** @param {Operation[] | null} changes */
  #tell(changes) {
    if (changes === null) return;
    for (const { range, listener } of this.#watchers) {
      const operations = inside(changes, range);
      if (operations.length > 0) listener(operations);
    }
  }
  /** @param {unknown} end */
  #endWatches(end) {
    for (const { listener } of this.#watchers) listener([], end);
    this.#watchers.clear();
  }

  /**
   * Runs a call now, or after those that wait. A write waits if the engine needs a sync in another thread before it takes more.
   * @template T
   * @param {(isLastTry: boolean) => T} body
   * @returns {T | Promise<Awaited<T>>}
   */
  #inOrder(body) {
    this.#assertOpen();
    try {
      if (this.#queue === null) return body(false);
    } catch (error) {
      if (error !== NO_ROOM) throw error;
    }
    // In a list, so that the next call waits until this one has begun, and not until it is done.
    const begun = (this.#queue ?? Promise.resolve()).then(async () => {
      try {
        return [body(false)];
      } catch (error) {
        if (error !== NO_ROOM) return this.#explain(error);
      }
      await this.#makeRoom();
      return [body(true)];
    });
    const leave = () => void (this.#queue === queue && (this.#queue = null));
    const queue = begun.then(leave, leave);
    this.#queue = queue;
    return /** @type {Promise<Awaited<T>>} */ (begun.then(([result]) => result));
  }
  async #makeRoom() {
    await this.#host.pause();
    await this.#confirm(true);
    const isBehind = this.#module.call(() => this.#handle.retry());
    await this.#background.settle(() => isBehind && !this.isRefusing);
  }
  /**
   * @template T
   * @param {Snapshot | undefined} snapshot
   * @param {(handle: Handle, module: Bindings) => T} body
   */
  #read(snapshot, body) {
    if (snapshot === undefined) return this.#inOrder(() => this.#module.call((module) => body(this.#handle, module)));
    if (this.#released.has(snapshot)) throw released();
    return this.#call(body);
  }
  /**
   * @template T
   * @param {(handle: Handle, module: Bindings) => T} body
   */
  #call(body) {
    this.#assertOpen();
    return this.#module.call((module) => body(this.#handle, module));
  }
  #assertOpen() {
    if (this.#closed !== null) throw new KvorumError("CLOSED", "the store is closed");
    if (this.#removed !== null) throw this.#removed;
  }
}

/**
 * @param {Bindings} module
 * @param {Bounds & { reverse: boolean, limit: number, snapshot?: Snapshot }} range
 */
function cursorOf(module, { from, to, reverse, limit, snapshot }) {
  const cursor = new module.Cursor(from, to, reverse, limit);
  if (snapshot !== undefined) cursor.readFrom(snapshot);
  return cursor;
}
