/** The page with the real core, in one thread: for what a fake cluster cannot tell. */
import { Cluster } from "kvorum";
import { expect, onTestFinished, vi } from "vitest";
import type { WorkerLike } from "../../src/engine/client.ts";
import { Host } from "../../src/engine/host.ts";
import type { Command, Post } from "../../src/engine/protocol.ts";
import { type App, createApp } from "../../src/model/app.svelte.ts";
import { FORMED_US } from "../../src/model/simulated.svelte.ts";

/** As long as a busy machine may need. */
export const PATIENCE_MS = 100_000;

/** Waits until it holds. */
export const until = (check: () => void): Promise<void> => vi.waitFor(check, { timeout: PATIENCE_MS, interval: 5 });

/** The worker in this very thread. Its clock goes as fast as there is nothing to wait for. */
class LocalWorker implements WorkerLike {
  #wall = 0;
  #isEnded = false;
  onmessage: ((event: MessageEvent<Post>) => void) | null = null;
  onerror: ((event: ErrorEvent) => void) | null = null;
  onmessageerror: ((event: MessageEvent) => void) | null = null;
  readonly #host = new Host({
    create: (options) => Cluster.create(options),
    post: (post) => this.onmessage?.(new MessageEvent("message", { data: post })),
    wallMs: () => this.#wall,
    later: (ms, then) => {
      this.#wall += ms;
      if (!this.#isEnded) setImmediate(then);
    },
  });

  postMessage(command: Command): void {
    void this.#host.handle(command);
  }
  terminate(): void {
    this.onmessage = null;
    this.#isEnded = true;
  }
}

export const localEngine = { hasWasm: true, spawn: () => new LocalWorker(), probe: () => Promise.resolve("served" as const) };

export async function realPage(hash = ""): Promise<{ app: App; shown: string[] }> {
  const shown: string[] = [];
  const app = createApp({
    engine: localEngine,
    live: { openSocket: () => { throw new Error("no network here"); }, fetchJson: () => Promise.reject(new Error("no network here")), wallMs: () => 0, later: () => () => undefined, isSecure: false },
    address: { hash, search: "" },
    showLink: (fragment) => (shown.push(fragment), fragment),
    language: () => "en",
    copy: () => Promise.resolve(),
    servingNode: () => Promise.resolve(null),
  });
  onTestFinished(() => app.close());
  await until(() => expect(app.scene.isLoading).toBe(false));
  // Its first picture is of nodes that have not met yet, and a quick test would send to those.
  if (hash === "") await until(() => expect(app.scene.nowUs).toBeGreaterThanOrEqual(FORMED_US));
  return { app, shown };
}
