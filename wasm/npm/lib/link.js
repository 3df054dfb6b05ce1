import { Candidate } from "./candidate.js";
import { KvorumError, removed } from "./errors.js";
import { beforeFreeze } from "./freezing.js";
import { folderOf } from "./pool.js";
import { channelOf, commonChannel, hold, leaderLock, openLock } from "./topic.js";

/**
 * A tab that waits asks for a sign of life after each silent tick, and gives up after so many. Ticks are counted rather than
 * time, so that a tab which was frozen itself does not blame the leader.
 */
const TICK_MS = 1_000;
const SILENT_TICKS_MAX = 10;
/** The same while this tab's worker is still loading, perhaps over a slow network. */
const LOADING_TICKS_MAX = 120;
/** A worker that was frozen before it had closed the store is ended when other tabs have asked so often who leads. */
const FROZEN_ASKS_MAX = 2;

/**
 * @typedef {object} Options
 * @property {string} name
 * @property {number} memtableBytes
 * @property {import("../index.js").LoadOptions["wasm"]} wasm
 * @property {string | URL} [worker]
 * @typedef {object} Events
 * @property {(hasReceipts: boolean) => void} onLeader another one leads; whether it knows which writes were done before
 * @property {() => void} onReady packets can be sent again
 * @property {(message: any) => void} onAnswer
 * @property {(error: KvorumError) => void} onTrouble nobody serves the store now, so what waits should fail
 * @property {(error: KvorumError) => void} onEnded nobody will ever again
 * @property {() => boolean} isWaiting whether a call waits for an answer
 * @typedef {{ leader: string, tab: string, store: string, term: number }} Announcement
 */

/**
 * A tab's connection to whichever worker leads. It also keeps this tab's own worker from holding up the others: that one hands
 * over when the tab is hidden and another is visible, and closes the store before the tab is frozen. The worker is kept if possible,
 * because starting another one needs the site's files.
 */
export class Link {
  /** Counts the leaders that this tab has followed. What an earlier one still sends is dropped. */
  session = 0;
  #options;
  #events;
  #id = crypto.randomUUID();
  #common;
  #inbox;
  /** @type {BroadcastChannel | null} To the leader, unless that is this tab's worker. */
  #outbox = null;
  /** @type {Announcement | null} */
  #leader = null;
  /** @type {string | undefined} The identity of the store that this tab has opened. */
  #store;
  /** @type {Candidate | null} */
  #candidate = null;
  /** @type {KvorumError | null} Why this tab has no worker. */
  #problem = null;
  /** @type {boolean | null} Whether others see the locks of this page; `null` until its first worker has told. */
  #sharesLocks = null;
  /** The leader is gone or has stopped answering, so nothing is sent. */
  #isSilent = false;
  #silentTicks = 0;
  #wasHeard = false;
  /** @type {ReturnType<typeof setInterval> | undefined} */
  #timer;
  #isFrozen = false;
  #freezeCount = 0;
  /** @type {number | null} How often others have asked who leads, while this tab's frozen worker may block them. */
  #frozenAsks = null;
  #isClosing = false;
  #ended = new AbortController();
  #letGo = () => {};

  /** @param {Options} options @param {Events} events */
  constructor(options, events) {
    this.#options = options;
    this.#events = events;
    this.#inbox = channelOf(options.name, this.#id);
    this.#inbox.onmessage = ({ data }) => {
      if (data.suspended === undefined) this.#onAnswer(data);
      else if (data.suspended === this.#freezeCount) this.#frozenAsks = null;
    };
    this.#common = commonChannel(options.name);
  }
  async start() {
    this.#letGo = await hold(openLock(this.#options.name, this.#id), { mode: "shared" });
    this.#common.onmessage = ({ data }) => this.#onCommon(data);
    this.#listenToPage();
    if (typeof Worker === "function") {
      this.#startWorker();
    } else {
      const message = "a service worker or shared worker cannot hold the store's files, and no page has the store open: open it in a page first";
      this.#problem = new KvorumError("STORAGE_UNAVAILABLE", message, { retryable: true });
      const { held = [] } = await navigator.locks.query();
      if (!held.some(({ name }) => name === leaderLock(this.#options.name))) throw this.#problem;
      this.#sharesLocks = true;
      this.#common.postMessage({ ask: true });
    }
    this.expectAnswer();
  }
  get isReady() {
    return this.#leader !== null && !this.#isSilent;
  }
  /** @param {import("./leader.js").Request[]} packet @param {number} settled */
  send(packet, settled) {
    if (this.#outbox !== null) this.#outbox.postMessage({ from: this.#id, session: this.session, packet, settled });
    else this.#candidate?.post({ term: this.#leader?.term, session: this.session, packet, settled });
  }
  /** Watches over the leader as long as a call waits. */
  expectAnswer() {
    if (this.#timer !== undefined || this.#ended.signal.aborted) return;
    [this.#silentTicks, this.#wasHeard] = [0, false];
    this.#timer = setInterval(() => this.#onTick(), TICK_MS);
    if (this.#isSilent) this.#search();
  }
  /** Closes the store if this tab leads. */
  async close() {
    const candidate = this.#candidate;
    this.#isClosing = true;
    if (candidate?.isLeading) this.expectAnswer();
    try {
      await candidate?.close();
    } finally {
      this.end();
    }
  }
  end() {
    this.#ended.abort();
    clearInterval(this.#timer);
    this.#candidate?.end();
    for (const channel of [this.#common, this.#inbox, this.#outbox]) channel?.close();
    [this.#candidate, this.#leader] = [null, null];
    this.#letGo();
  }

  /** @param {any} message */
  #onCommon(message) {
    const candidate = this.#candidate;
    if (message.leader !== undefined) this.#onAnnounced(message);
    else if (message.busy) this.#wasHeard = true;
    else if (message.ask && this.#isFrozen) this.#onAskedWhileFrozen();
    // The worker may be in a long call, and then cannot answer itself. By a timer, for a frozen page still gets these messages.
    else if (message.ask && candidate?.isLeading) setTimeout(() => this.#ended.signal.aborted || this.#common.postMessage({ busy: true }));
    else if (message.hidden) this.#offerToLead();
    else if (message.visible && visibility() === "hidden") candidate?.post({ wishes: { handOver: true } });
    else if (message.removed === true || (message.removed !== undefined && message.removed === this.#store)) this.#events.onEnded(removed());
  }
  #onAskedWhileFrozen() {
    if (this.#frozenAsks === null) return;
    this.#frozenAsks += 1;
    if (this.#frozenAsks === FROZEN_ASKS_MAX) this.#dropWorker();
  }
  /** @param {Announcement} next */
  #onAnnounced(next) {
    // A leader takes a tab for gone unless it sees its lock.
    if (!this.#sharesLocks && !this.#candidate?.isAlive) return;
    if (this.#store !== undefined && next.store !== this.#store) return this.#events.onEnded(removed());
    const last = this.#leader;
    if (next.term < (last?.term ?? 0)) return; // It was overtaken by that of its successor.
    [this.#wasHeard, this.#isSilent] = [true, false];
    if (next.leader !== last?.leader) {
      this.#leader = next;
      this.#store ??= next.store;
      this.session += 1;
      this.#outbox?.close();
      this.#outbox = next.tab === this.#id ? null : channelOf(this.#options.name, `leader:${next.leader}`);
      this.#candidate?.post({ wishes: { exists: true } });
      this.#events.onLeader(last !== null);
      this.#offerToLead();
    }
    this.#events.onReady();
  }
  /** @param {any} message */
  #onAnswer(message) {
    if (message.session !== this.session) return;
    this.#wasHeard = true;
    this.#events.onAnswer(message);
  }
  #onTick() {
    const candidate = this.#candidate;
    if (candidate?.isLeading && !this.#wasHeard && this.session > 0) this.#lookForFiles();
    if (this.#isClosing) return void (this.#wasHeard = false);
    this.#silentTicks = this.#wasHeard || candidate?.isLeading || this.#isFrozen ? 0 : this.#silentTicks + 1;
    this.#wasHeard = false;
    const isOver = this.#silentTicks >= (candidate?.isAlive === false ? LOADING_TICKS_MAX : SILENT_TICKS_MAX);
    if (isOver || !this.#events.isWaiting()) {
      clearInterval(this.#timer);
      this.#timer = undefined;
      this.#isSilent ||= isOver;
      if (isOver) this.#events.onTrouble(this.#problem ?? notAnswering());
    } else if (this.#silentTicks > 0) {
      this.#search();
    }
  }
  /** A worker hangs for good if it closes a file just after the site's data was cleared. */
  #lookForFiles() {
    folderOf(this.#options.name, false).catch((error) => {
      if (error?.name === "NotFoundError" && !this.#ended.signal.aborted) this.#events.onEnded(removed());
    });
  }
  /** Asks who leads, and stands in if nobody does. */
  #search() {
    this.#common.postMessage({ ask: true });
    this.#startWorker();
  }

  #startWorker() {
    if (this.#candidate !== null || this.#isFrozen || this.#ended.signal.aborted || typeof Worker !== "function") return;
    const { name, memtableBytes, wasm, worker } = this.#options;
    /** @type {import("./candidate.js").Events} */
    const events = {
      onAlive: (sharesLocks) => {
        this.#sharesLocks ||= sharesLocks;
        this.#problem = null;
        this.#common.postMessage({ ask: true });
        this.#offerToLead();
      },
      onAnswer: (message) => this.#onAnswer(message),
      onFailed: (error, hadLock) => {
        this.#dropWorker();
        this.#problem = error;
        if (error.code === "STORAGE_REMOVED") return this.#events.onEnded(error);
        // Otherwise another tab may serve this one.
        if (!hadLock && this.session > 0) return;
        this.#isSilent = true;
        this.#events.onTrouble(error);
      },
      onDied: () => {
        this.#dropWorker();
        this.#startWorker();
      },
    };
    try {
      this.#candidate = new Candidate({ name, tab: this.#id, memtableBytes, wasm, holdsOpenLock: !this.#sharesLocks }, worker, events);
      this.#candidate.post({ wishes: { exists: this.session > 0 } });
    } catch (error) {
      events.onFailed(error instanceof KvorumError ? error : new KvorumError("LOAD_FAILED", String(error), { cause: error }), false);
    }
  }
  #dropWorker() {
    this.#candidate?.end();
    this.#candidate = null;
    if (this.#outbox === null) this.#isSilent = true;
    // The worker held this tab's lock, so the leader forgets the tab with its receipts.
    if (!this.#sharesLocks) this.#leader = null;
  }
  #offerToLead() {
    const candidate = this.#candidate;
    if (visibility() === "visible" && !this.#isFrozen && candidate?.isAlive && !candidate.isLeading) this.#common.postMessage({ visible: true });
  }
  #listenToPage() {
    if (typeof document !== "object") return;
    const options = { signal: this.#ended.signal };
    // A frozen worker would keep its locks and files.
    const freeze = () => {
      [this.#isFrozen, this.#frozenAsks] = [true, 0];
      this.#freezeCount += 1;
      this.#candidate?.post({ wishes: { suspend: this.#freezeCount } });
    };
    // A page in the back/forward cache hears no other tab, so it could not end a worker that blocks them.
    const leave = () => {
      this.#isFrozen = true;
      this.#dropWorker();
    };
    const resume = () => {
      this.#isFrozen = false;
      this.#candidate?.post({ wishes: { suspend: 0 } });
      this.#search();
    };
    const onVisibility = () => {
      if (visibility() === "visible") this.#candidate?.post({ wishes: { handOver: false } });
      else if (this.#candidate?.isLeading) this.#common.postMessage({ hidden: true });
      this.#offerToLead();
    };
    beforeFreeze(freeze, this.#ended.signal);
    document.addEventListener("resume", resume, options);
    document.addEventListener("visibilitychange", onVisibility, options);
    window.addEventListener("pagehide", (event) => event.persisted && leave(), options);
    window.addEventListener("pageshow", (event) => event.persisted && resume(), options);
  }
}

/** `undefined` in a worker. */
function visibility() {
  return globalThis.document?.visibilityState;
}

function notAnswering() {
  const message = "the tab that has the store open does not answer, perhaps because it is suspended: show or close that tab, and try again";
  return new KvorumError("STORAGE_BUSY", message, { retryable: true });
}
