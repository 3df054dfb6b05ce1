/**
 * Chromium by its debugging protocol alone. Playwright keeps every page visible, and a visible page cannot be frozen.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PATIENCE_MS, QUIET, executable } from "./chromium.mjs";
import { until } from "./until.mjs";

export class Browser {
  /** @type {string[]} What pages have thrown and nobody has caught. */
  complaints = [];
  #child;
  #profile;
  #nextId = 1;
  /** @type {Map<number, { session?: string, settle: (message: any) => void }>} */
  #pending = new Map();

  static async launch() {
    return new Browser(await mkdtemp(join(tmpdir(), "kvorum-tabs-")));
  }
  /** @param {string} profile */
  constructor(profile) {
    this.#profile = profile;
    // Chromium would give hidden tabs next to no time on a busy machine.
    const flags = ["--headless", "--remote-debugging-pipe", "--disable-dev-shm-usage", "--disable-breakpad", "--disable-renderer-backgrounding"];
    this.#child = spawn(executable(), [...QUIET, ...flags, `--user-data-dir=${profile}`, "about:blank"], { stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"] });
    let buffered = "";
    this.#child.stdio[4].setEncoding("utf8").on("data", (text) => {
      const messages = (buffered + text).split("\0");
      buffered = messages.pop();
      for (const message of messages) this.#onMessage(JSON.parse(message));
    });
    this.#child.stdio[3].on("error", () => {}); // The calls that wait fail below.
    this.#child.once("exit", () => this.#abandon(() => true));
  }
  /** @param {string} method @param {object} [params] @param {string} [session] */
  send(method, params = {}, session = undefined) {
    const id = this.#nextId++;
    return new Promise((resolve, reject) => {
      const settle = ({ result, error }) => {
        clearTimeout(timer);
        this.#pending.delete(id);
        if (error === undefined) resolve(result);
        else reject(new Error(`${method} ${params.expression?.slice(0, 200) ?? ""}: ${error.message}`));
      };
      const timer = setTimeout(() => settle({ error: { message: "no answer" } }), PATIENCE_MS);
      this.#pending.set(id, { session, settle });
      this.#child.stdio[3].write(`${JSON.stringify({ id, method, params, sessionId: session })}\0`);
    });
  }
  /** A new tab, which hides the others. Its page sets `isReady`. @param {string} address */
  async tab(address) {
    const { targetId } = await this.send("Target.createTarget", { url: address });
    const { sessionId } = await this.send("Target.attachToTarget", { targetId, flatten: true });
    const tab = new Tab(this, targetId, sessionId);
    await tab.send("Runtime.enable");
    await tab.untilReady();
    return tab;
  }
  async close() {
    if (this.#child.exitCode === null && this.#child.signalCode === null) {
      const ended = once(this.#child, "exit");
      await this.send("Browser.close").catch(() => this.#child.kill("SIGKILL"));
      await ended;
    }
    await rm(this.#profile, { recursive: true, force: true, maxRetries: 20 });
  }

  #onMessage(message) {
    const { id, method, params, sessionId } = message;
    if (id !== undefined) this.#pending.get(id)?.settle(message);
    else if (method === "Runtime.exceptionThrown") this.complaints.push(params.exceptionDetails.exception?.description ?? params.exceptionDetails.text);
    else if (method === "Inspector.targetCrashed") this.#abandon((session) => session === sessionId);
    else if (method === "Target.detachedFromTarget") this.#abandon((session) => session === params.sessionId);
  }
  #abandon(isGone) {
    for (const { session, settle } of this.#pending.values()) if (isGone(session)) settle({ error: { message: "the tab is gone" } });
  }
}

class Tab {
  #browser;
  #target;
  #session;

  /** @param {Browser} browser @param {string} target @param {string} session */
  constructor(browser, target, session) {
    [this.#browser, this.#target, this.#session] = [browser, target, session];
  }
  /** @param {string} method @param {object} [params] */
  send(method, params) {
    return this.#browser.send(method, params, this.#session);
  }
  /** Calls a function in the page, with arguments that JSON can have. @param {Function} body @param {unknown[]} given */
  async run(body, ...given) {
    const expression = `(${body})(...${JSON.stringify(given)})`;
    const { result, exceptionDetails } = await this.send("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
    if (exceptionDetails !== undefined) throw new Error(exceptionDetails.exception?.description ?? exceptionDetails.text);
    return result.value;
  }
  untilReady() {
    // A call fails while the page is being replaced.
    return until("the page is ready", () => this.run(() => globalThis.isReady).catch(() => false));
  }
  async reload() {
    await this.run(() => void (globalThis.isReady = false));
    await this.send("Page.reload");
    await this.untilReady();
  }
  show() {
    return this.#browser.send("Target.activateTarget", { targetId: this.#target });
  }
  freeze() {
    return this.send("Page.setWebLifecycleState", { state: "frozen" });
  }
  resume() {
    return this.send("Page.setWebLifecycleState", { state: "active" });
  }
  /** Ends its process at once. */
  async kill() {
    await this.send("Inspector.enable");
    await this.send("Page.crash").catch(() => {}); // It cannot answer.
    await this.close();
  }
  close() {
    return this.#browser.send("Target.closeTarget", { targetId: this.#target });
  }
}
