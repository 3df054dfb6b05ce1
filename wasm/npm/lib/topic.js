/** The names under which the tabs that share a store find each other, and how errors go from one to another. */
import { KvorumError, invalid } from "./errors.js";

/** A folder's name has at most 255 bytes. */
const NAME_LENGTH_MAX = 200;

const topic = (name) => `kvorum:${encodeURIComponent(name)}`;

/** Held by the worker that leads. */
export const leaderLock = (name) => `${topic(name)}:leader`;
/** Held by a worker as long as it lives, and under another id as long as it leads. */
export const aliveLock = (name, id) => `${topic(name)}:worker:${id}`;
/** Held by a tab as long as its store is open. */
export const openLock = (name, id) => `${topic(name)}:open:${id}`;

/**
 * What all tabs hear.
 *
 * | message | meaning |
 * | --- | --- |
 * | `{ ask: true }` | who leads? |
 * | `{ leader, tab, store, term }` | this worker of this tab does |
 * | `{ busy: true }` | the tab whose worker has the leader's lock is awake |
 * | `{ hidden: true }` | the leader's tab is hidden now |
 * | `{ visible: true }` | a visible tab is ready to lead |
 * | `{ removed: store }` | the files of this store are gone; `true` for whichever it is |
 */
export const commonChannel = (name) => new BroadcastChannel(topic(name));
/** What one tab or leader receives. */
export const channelOf = (name, id) => new BroadcastChannel(`${topic(name)}:${id}`);

/**
 * Fails unless a store of this name can be kept here.
 * @param {unknown} name
 */
export function checkPlace(name) {
  if (typeof name !== "string" || name === "" || /\p{Surrogate}/u.test(name) || encodeURIComponent(name).length > NAME_LENGTH_MAX) {
    throw invalid(`\`name\` must be text, not empty and of at most ${NAME_LENGTH_MAX} characters as part of an address`);
  }
  if (typeof globalThis.navigator?.storage?.getDirectory !== "function" || navigator.locks === undefined) {
    const message = 'this page has no private file system: it needs https (or localhost) and a browser of 2023 or later; storage "memory" works here, and keeps nothing';
    throw new KvorumError("STORAGE_UNAVAILABLE", message);
  }
}

/**
 * Takes a lock. Returns what lets it go.
 * @param {string} name
 * @param {LockOptions} [options]
 * @returns {Promise<() => void>}
 */
export function hold(name, options = {}) {
  return new Promise((held, fail) => void navigator.locks.request(name, options, () => new Promise((letGo) => held(() => letGo(undefined)))).catch(fail));
}

/** A cursor or a snapshot that went with its leader. */
export function lost() {
  const message = "the tab that had the store open has gone, and what was read from an earlier state of it with it: begin anew";
  return new KvorumError("NOT_DONE", message, { retryable: true });
}

/** A snapshot that its reader has closed. */
export function released() {
  return new KvorumError("CLOSED", "the snapshot is closed");
}

/** @param {unknown} error */
export function faultOf(error) {
  if (error instanceof Error && error.name === "QuotaExceededError") {
    return { code: "STORAGE_FULL", message: "this site has no space left in the browser's storage: free some and try again", retryable: true };
  }
  if (error instanceof KvorumError) {
    const { code, message, retryable } = error;
    return { code, message, retryable };
  }
  return { code: "NOT_DONE", message: error instanceof Error ? error.message : String(error), retryable: false };
}
export function errorOf({ code, message, retryable }) {
  return new KvorumError(code, message, { retryable });
}
