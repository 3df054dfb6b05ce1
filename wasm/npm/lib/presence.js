/**
 * A look at the files costs as much as a write. So a write that is not synced, and follows another one this closely, relies on a
 * look that began so long ago at most.
 */
const BURST_GAP_MS = 4;
const BURST_MS = 100;
/** The same for any read. */
const READ_MS = 250;

/** Notices that the browser has removed the files of an open store, as when the site's data is cleared. */
export class Presence {
  isRemoved = false;
  #pool;
  /** When the last look began, and when the last one began that has ended. */
  #began = performance.now();
  #confirmed = this.#began;
  /** When the last write was confirmed. */
  #written = -Infinity;

  /** @param {import("./pool.js").Pool} pool */
  constructor(pool) {
    this.#pool = pool;
  }
  /** Looks now. */
  async look() {
    const began = (this.#began = performance.now());
    if (!(await this.#pool.isThere())) this.isRemoved = true;
    this.#confirmed = Math.max(this.#confirmed, began);
  }
  /** Looks if the last look is too old for a write. */
  lookForWrite() {
    const looking = performance.now() - this.#written > BURST_GAP_MS ? this.look() : this.#lookIfOlder(BURST_MS);
    const note = () => void (this.#written = performance.now());
    return looking === undefined ? note() : looking.then(note);
  }
  lookForRead() {
    return this.#lookIfOlder(READ_MS);
  }

  /** @param {number} ms */
  #lookIfOlder(ms) {
    const now = performance.now();
    if (now - this.#confirmed > ms) return this.look();
    if (now - this.#began > ms / 2) void this.look(); // Ahead of time, so that a busy store never waits for one.
    return undefined;
  }
}
