/**
 * The worker of one tab's store. It waits until no other tab leads, then opens the store and serves all tabs. `candidate.js` is
 * the other end.
 */
import { Engine } from "./engine.js";
import { KvorumError, removed } from "./errors.js";
import { Leader } from "./leader.js";
import { Pool, folderOf, whenFree } from "./pool.js";
import { Presence } from "./presence.js";
import { Receipts } from "./receipts.js";
import { moduleOfStore } from "./small.js";
import { aliveLock, channelOf, faultOf, hold, leaderLock, openLock } from "./topic.js";

/** So much background work is done with a commit at most. */
const TEND_BYTES = 4 << 20;

/**
 * @typedef {import("./load.js").Module<import("./engine.js").Bindings>} Module
 * @typedef {object} Options
 * @property {string} name
 * @property {string} tab the tab that this worker belongs to
 * @property {string} id
 * @property {number} memtableBytes
 * @property {import("../index.js").LoadOptions["wasm"]} wasm
 * @property {boolean} holdsOpenLock for its tab, whose own locks other tabs may not see
 */

/** @type {{ term: number, tab: string, leader: Leader } | null} */
let leading = null;
/**
 * What the tab has said: the store was there before, a visible tab should lead, this tab is being frozen (for which time; 0 while it is
 * awake), this tab closes its store.
 */
const wishes = { exists: false, handOver: false, suspend: 0, close: false };
/** Called when a wish has changed, or may be met now. */
let onWish = () => {};

globalThis.onmessage = (/** @type {MessageEvent} */ { data }) => {
  if (data.open !== undefined) {
    run(data.open).catch((error) => postMessage({ failed: faultOf(error) }));
  } else if (data.wishes !== undefined) {
    Object.assign(wishes, data.wishes);
    onWish();
  } else if (leading !== null && data.term === leading.term) {
    leading.leader.receive(leading.tab, data);
  }
};

/** @param {Options} options */
async function run(options) {
  const { name, id, tab } = options;
  // Loaded before it is needed: when this worker gets its turn, the site's files may no longer be there.
  const module = await moduleOfStore(options.wasm);
  // Freed when this worker is gone, however it ends: then its page starts another one.
  await hold(aliveLock(name, id));
  if (options.holdsOpenLock) await hold(openLock(name, tab), { mode: "shared" });
  postMessage({ alive: true });
  while (!wishes.close) {
    if (wishes.suspend) {
      await suspend(options);
      continue;
    }
    // The worker of a hidden tab goes to the end of the queue when a visible one is ready.
    const waiting = new AbortController();
    wishes.handOver = false;
    onWish = () => void ((wishes.handOver || wishes.suspend || wishes.close) && waiting.abort());
    const letGo = await hold(leaderLock(name), { signal: waiting.signal }).catch((error) => (waiting.signal.aborted ? null : Promise.reject(error)));
    if (letGo === null || wishes.suspend) {
      letGo?.();
      continue;
    }
    postMessage({ isLeading: true });
    await lead(options, module).finally(letGo);
    postMessage({ isLeading: false });
  }
  postMessage({ closed: true });
}

/** Tells the tab that this worker blocks no other one, and waits for the tab's next wish. @param {Options} options */
async function suspend({ name, tab }) {
  const wished = new Promise((done) => (onWish = () => done(undefined)));
  await navigator.locks.query(); // A round trip, so that the release of the lock has left this thread.
  // A frozen page gets the messages of channels, but not those of its worker.
  const channel = channelOf(name, tab);
  channel.postMessage({ suspended: wishes.suspend });
  channel.close();
  await wished;
}

/**
 * Serves until this tab closes its store, hands over or is frozen. Other tabs wait for the lock meanwhile.
 * @param {Options} options @param {Module} module
 */
async function lead(options, module) {
  const { name, tab } = options;
  const id = crypto.randomUUID();
  const letGo = await hold(aliveLock(name, id));
  const parts = await openParts(options, module);
  const own = { id, tab, post: (/** @type {object} */ message) => postMessage(message), onStopped: () => postMessage({ stopped: true }), onReleased: () => onWish() };
  const leader = new Leader(name, own, parts);
  leading = { term: parts.receipts.term, tab, leader };
  wishes.exists = true;
  await new Promise((done) => {
    onWish = () => void ((wishes.close || wishes.suspend || (wishes.handOver && !leader.shouldStay)) && done(undefined));
    onWish();
  });
  leading = null;
  onWish = () => {};
  try {
    await leader.close({ isHurried: !wishes.close });
  } catch (error) {
    if (wishes.close) throw error; // Otherwise the next leader meets the same problem, and tells it.
  } finally {
    letGo();
  }
}

/** @param {Options} options @param {Module} module @returns {Promise<import("./leader.js").Parts>} */
async function openParts({ name, memtableBytes }, module) {
  const pool = await openPool(name);
  try {
    const presence = new Presence(pool);
    const handle = await openHandle(module, pool, memtableBytes);
    await pool.grow().catch(() => {}); // The receipts say if no file is left for them.
    const receipts = new Receipts(pool, module.call(() => handle.ticket()));
    return { engine: new Engine(module, handle, hostOf(pool, presence), "interval"), pool, receipts, presence };
  } catch (error) {
    await pool.end();
    throw error;
  }
}

/** @param {string} name */
async function openPool(name) {
  try {
    return await whenFree(async () => Pool.open(await folderOf(name, !wishes.exists)));
  } catch (cause) {
    if (!(cause instanceof DOMException) || cause.name === "QuotaExceededError") throw cause;
    if (cause.name === "NotFoundError" && wishes.exists) throw removed();
    throw new KvorumError("STORAGE_UNAVAILABLE", `the store's files cannot be opened (${cause.message}): close other programs that use them, and load the page anew`, { cause });
  }
}

/** @param {Module} module @param {Pool} pool @param {number} memtableBytes */
async function openHandle(module, pool, memtableBytes) {
  for (let free = 64; ; free *= 2) {
    try {
      return module.call(({ Store }) => Store.openFiles(pool, memtableBytes));
    } catch (error) {
      // A long log needs more files than are opened ahead.
      if (!(error instanceof KvorumError && error.code === "NOT_DONE" && error.retryable && free < 4_096)) throw error;
      await pool.grow(free);
    }
  }
}

/** @param {Pool} pool @param {Presence} presence @returns {import("./engine.js").Host} */
function hostOf(pool, presence) {
  const check = () => (presence.isRemoved ? Promise.reject(removed()) : undefined);
  return {
    storage: "opfs",
    tendBytes: TEND_BYTES,
    async pause() {
      await new Promise((done) => setTimeout(done));
      await pool.grow().catch(() => {}); // The engine says what is missing.
    },
    onSettled: () => (pool.holdsSpace ? pool.grow().catch(() => {}) : undefined),
    confirm: (isSynced) => (isSynced ? presence.look() : presence.lookForWrite())?.then(check) ?? check(),
    end: () => pool.end(),
  };
}
