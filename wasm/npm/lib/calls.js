/**
 * The Redis commands of a cluster that have no reply yet, and the loop that runs the cluster for them.
 *
 * The loop runs only when the program waits, and stops at each reply. So concurrent clients interleave as they would on a
 * real cluster, and in the same way for the same seed.
 */
import { KvorumError } from "./errors.js";
import { replyOf } from "./resp.js";

/**
 * @typedef {import("../index.js").BytesReply} BytesReply
 * @typedef {{ number: number, reply: Uint8Array } | { number: number, code: "NOT_DONE" | "IN_DOUBT", message: string }} Ended
 * @typedef {{ asText: boolean, run: boolean }} Manner
 */

export class Calls {
  /** @type {Map<number, Manner & { resolve: (reply: BytesReply) => void, reject: (error: unknown) => void }>} */
  #open = new Map();
  /** Those of them for which the loop runs. */
  #runningCount = 0;
  #isScheduled = false;
  #advance;

  /** @param {() => boolean} advance runs the cluster a little, at most to the next reply; false if none can come by itself */
  constructor(advance) {
    this.#advance = advance;
  }

  /** @returns {boolean} */
  get isEmpty() {
    return this.#open.size === 0;
  }

  /**
   * @param {number} number
   * @param {Manner} manner
   * @returns {Promise<BytesReply>}
   */
  add(number, manner) {
    if (manner.run) this.#runningCount += 1;
    this.wake();
    return new Promise((resolve, reject) => this.#open.set(number, { ...manner, resolve, reject }));
  }

  /**
   * @param {Ended} ended
   * @returns {void}
   */
  end(ended) {
    const call = this.#open.get(ended.number);
    if (call === undefined) return;
    this.#open.delete(ended.number);
    if (call.run) this.#runningCount -= 1;
    const reply =
      "reply" in ended ? replyOf(ended.reply, call.asText) : new KvorumError(ended.code, ended.message, { retryable: ended.code === "NOT_DONE" });
    if (reply instanceof KvorumError) call.reject(reply);
    else call.resolve(reply);
    this.wake();
  }

  /**
   * @param {unknown} error
   * @returns {void}
   */
  rejectAll(error) {
    for (const { reject } of this.#open.values()) reject(error);
    this.#open.clear();
    this.#runningCount = 0;
  }

  /**
   * Something was done to the cluster, so a command that waits may end now.
   * @returns {void}
   */
  wake() {
    if (this.#isScheduled || this.#runningCount === 0) return;
    this.#isScheduled = true;
    inNextTask(() => {
      this.#isScheduled = false;
      try {
        if (this.#runningCount > 0 && this.#advance()) this.wake();
      } catch (error) {
        this.rejectAll(error);
      }
    });
  }
}

/**
 * A message has no minimum delay, unlike a timer, and a test's fake timers leave it alone.
 * @param {() => void} task
 * @returns {void}
 */
function inNextTask(task) {
  if (typeof MessageChannel === "undefined") return void setTimeout(task);
  const { port1, port2 } = new MessageChannel();
  port1.onmessage = () => {
    port1.close();
    task();
  };
  port2.postMessage(null);
}
