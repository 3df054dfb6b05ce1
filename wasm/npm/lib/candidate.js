import { KvorumError } from "./errors.js";
import { BUNDLER_ADVICE } from "./load.js";
import { aliveLock, errorOf } from "./topic.js";

/**
 * @typedef {object} Events
 * @property {(sharesLocks: boolean) => void} onAlive it has started. After the site's data was cleared, Chromium gives a page
 *   that was open before other locks than new workers and tabs: then `sharesLocks` is false
 * @property {(message: any) => void} onAnswer
 * @property {(error: KvorumError, hadLock: boolean) => void} onFailed it did not start, or could not open the store
 * @property {() => void} onDied it has ended by itself, and another one would do
 */

/** One worker of a tab, which leads when it gets its turn: the page's end of `worker.js`. */
export class Candidate {
  isAlive = false;
  /** It has the leader's lock: it opens, serves or closes the store. */
  isLeading = false;
  #worker;
  #events;
  #isEnded = false;
  /** @type {(error?: KvorumError) => void} */
  #onClosed = () => {};

  /**
   * @param {Omit<import("./worker.js").Options, "id">} options
   * @param {string | URL | undefined} address of the worker's script, if the caller gives it
   * @param {Events} events
   */
  constructor(options, address, events) {
    const id = crypto.randomUUID();
    this.#events = events;
    this.#worker = startWorker(address);
    this.#worker.onerror = (event) => (this.isAlive ? this.#die() : this.#fail(notLoaded(event.message ?? "its script could not be loaded", event)));
    this.#worker.onmessage = ({ data }) => {
      if (this.#isEnded) return;
      if (data.alive) void this.#onAlive(aliveLock(options.name, id), !options.holdsOpenLock);
      else if (data.isLeading !== undefined) this.isLeading = data.isLeading;
      else if (data.failed !== undefined) this.#fail(errorOf(data.failed));
      else if (data.stopped) this.#die();
      else if (data.closed) this.end();
      else events.onAnswer(data);
    };
    this.#worker.postMessage({ open: { ...options, id } });
  }
  /** @param {object} message */
  post(message) {
    this.#worker.postMessage(message);
  }
  /** Lets it close the store if it leads, and ends it. @returns {Promise<void>} */
  close() {
    return new Promise((done, fail) => {
      this.#onClosed = (error) => (error === undefined ? done() : fail(error));
      if (this.isLeading && !this.#isEnded) this.post({ wishes: { close: true } });
      else this.end();
    });
  }
  /** Ends it at once, which frees its locks and files. The store survives that as it survives a crash. @param {KvorumError} [error] */
  end(error) {
    this.#isEnded = true;
    this.#worker.terminate();
    this.#onClosed(error);
  }

  /** @param {string} lock which the worker holds as long as it lives @param {boolean} isKnownToShare */
  async #onAlive(lock, isKnownToShare) {
    const isHeld = () => navigator.locks.request(lock, { mode: "shared", ifAvailable: true }, (got) => got === null).catch(() => false);
    const sharesLocks = isKnownToShare || (await isHeld());
    if (this.#isEnded) return;
    if (sharesLocks) navigator.locks.request(lock, { mode: "shared" }, () => this.#die()).catch(() => {});
    this.isAlive = true;
    this.#events.onAlive(sharesLocks);
  }
  /** @param {KvorumError} error */
  #fail(error) {
    if (this.#isEnded) return;
    this.end(error);
    this.#events.onFailed(error, this.isLeading);
  }
  #die() {
    if (this.#isEnded) return;
    this.end();
    this.#events.onDied();
  }
}

/** @param {string | URL | undefined} address */
function startWorker(address) {
  try {
    if (address !== undefined) return workerAt(new URL(address, location.href));
    // In a variable, for bundlers would take `new URL("…", import.meta.url)` for a file to copy.
    const own = import.meta.url;
    if (/^https?:\/\/.*\/lib\/candidate\.js/.test(own) && new URL(own).origin !== location.origin) return workerAt(new URL("worker.js", own));
    // Bundlers look for these very words.
    return new Worker(new URL("./worker.js", import.meta.url), { type: "module" });
  } catch (cause) {
    throw notLoaded(cause instanceof Error ? cause.message : String(cause), cause);
  }
}

/** A worker's script must have the page's origin, but may import one of another, such as a CDN. @param {URL} address */
function workerAt(address) {
  if (address.origin === location.origin) return new Worker(address, { type: "module" });
  const script = URL.createObjectURL(new Blob([`import ${JSON.stringify(address.href)};`], { type: "text/javascript" }));
  try {
    return new Worker(script, { type: "module" });
  } finally {
    URL.revokeObjectURL(script);
  }
}

/** @param {string} why @param {unknown} cause */
function notLoaded(why, cause) {
  const policy = "A content security policy must allow the script in `worker-src`, and `blob:` too if it comes from another origin";
  return new KvorumError("LOAD_FAILED", `the worker of the store did not start: ${why}. ${BUNDLER_ADVICE}. ${policy}`, { cause });
}
