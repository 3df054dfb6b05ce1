/** What `work` and `tend` of the module say is left: `Progress` in `wasm/src/jobs.rs`. */
const IDLE = 0;
const SYNCING = 2;
/** Background work lets other tasks run after so long, and looks at the clock after so many bytes. */
const TURN_MS = 4;
const SLICE_BYTES = 64 << 10;
/** Space is given back so long after a write at the earliest, so that one round serves many removals. */
const WAKE_MS_MIN = 1_000;
/** The longest that a timer can wait. */
const WAKE_MS_MAX = 2 ** 31 - 1;

/** @typedef {import("../dist/kvorum_store.js").Store} Handle */

/** Does an engine's flushes and compactions between other tasks, and wakes it when space can be given back. */
export class Background {
  #call;
  #host;
  /** @type {Promise<void> | null} */
  #running = null;
  /** @type {Promise<void> | null} Syncs of a job, in another thread. */
  #syncing = null;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #wakesSoon = false;
  #isStopped = false;

  /**
   * @param {<T>(body: (handle: Handle) => T) => T} call
   * @param {import("./engine.js").Host} host
   */
  constructor(call, host) {
    this.#call = call;
    this.#host = host;
    this.#wakeIn(WAKE_MS_MIN);
  }

  /** Does the work that the last writes pay for, and the rest later. */
  onWritten() {
    if (!this.#wakesSoon) this.#wakeIn(WAKE_MS_MIN);
    if (this.#step((handle) => handle.tend(this.#host.tendBytes))) void this.#run();
  }
  /** Works until nothing is due, or until `isEnough` says so. */
  async settle(isEnough = () => false) {
    while (!isEnough() && this.#turn()) await this.#pause();
    const freeing = this.#host.onSettled?.();
    if (freeing === undefined) return;
    await freeing;
    // What was written meanwhile has started no run of its own.
    while (!isEnough() && this.#turn()) await this.#pause();
  }
  /** Begins no more work, and waits for what must not be left half way. */
  async stop() {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    await this.#running;
    await this.settle().catch(() => {}); // A module that has stopped tells the next call.
  }

  #run() {
    this.#running ??= this.#pause()
      .then(() => this.settle())
      .catch(() => {}) // As above.
      .finally(() => (this.#running = null));
    return this.#running;
  }
  #pause() {
    return this.#syncing ?? this.#host.pause();
  }
  /** Works for a moment. Returns whether something is left. */
  #turn() {
    const end = performance.now() + TURN_MS;
    while (this.#step((handle) => handle.work(this.#isStopped ? 0 : SLICE_BYTES))) {
      if (this.#syncing !== null || performance.now() >= end) return true;
    }
    return false;
  }
  /** @param {(handle: Handle) => number} work */
  #step(work) {
    if (this.#syncing !== null) return true;
    const progress = this.#call(work);
    if (progress === SYNCING && this.#host.synced !== undefined) {
      this.#syncing = this.#host.synced().then((outcome) => {
        this.#syncing = null;
        this.#call((handle) => handle.onJobSynced(outcome));
      });
    }
    return progress !== IDLE;
  }
  /** @param {number} ms */
  #wakeIn(ms) {
    clearTimeout(this.#timer);
    this.#wakesSoon = ms <= WAKE_MS_MIN;
    if (this.#isStopped || ms === Infinity) return;
    this.#timer = Background.#timerFor(new WeakRef(this), Math.min(Math.max(ms, WAKE_MS_MIN), WAKE_MS_MAX));
  }
  /**
   * A timer that keeps neither the process alive, nor a store in memory that nobody has any more.
   * @param {WeakRef<Background>} weak
   * @param {number} ms
   */
  static #timerFor(weak, ms) {
    const timer = setTimeout(() => {
      const background = weak.deref();
      if (background !== undefined) background.#wake().catch(() => {}); // As above.
    }, ms);
    timer.unref?.();
    return timer;
  }
  async #wake() {
    const waitMs = () => this.#call((handle) => handle.wakeAt()) - Date.now();
    if (waitMs() <= 0) {
      this.#call((handle) => handle.wake(false));
      await this.#run();
    }
    if (!this.#isStopped) this.#wakeIn(waitMs());
  }
}
