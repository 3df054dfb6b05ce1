/**
 * The page's end of the worker: typed commands out, posts in, and what can go wrong with a worker as `Trouble`.
 *
 * A panicked module cannot be used again, so every new world after one gets a new worker.
 */
import type { Call, Command, Goal, LookedUp, Note, Post, Reproduction, Trouble } from "./protocol.ts";
import { type CallResult, NOT_SENT, NO_REPLY } from "./reply.ts";
import workerUrl from "./worker.ts?worker&url";

type OpenCommand = Extract<Command, { kind: "open" }>;

/** What hears the posts, in their order. */
export type Listener = (post: Post) => void;

/** The part of a `Worker` that is used, so that tests can stand in for it. */
export interface WorkerLike {
  postMessage(command: Command): void;
  terminate(): void;
  onmessage: ((event: MessageEvent<Post>) => void) | null;
  onerror: ((event: ErrorEvent) => void) | null;
  onmessageerror: ((event: MessageEvent) => void) | null;
}

export interface EngineParts {
  hasWasm: boolean;
  /** `null` where there are no workers. */
  spawn: (() => WorkerLike) | null;
  /** What comes of asking for the worker's script, to tell why it did not start. */
  probe(): Promise<Probe>;
}

/** `silent`: nobody answers where the page came from; `missing`: somebody does, and has no such file. */
export type Probe = "served" | "missing" | "silent";

/** Longer than a server needs that is there. */
const PROBE_MS_MAX = 3_000;

/** What this browser can do. */
export function browserParts(): EngineParts {
  return {
    hasWasm: typeof WebAssembly === "object" && typeof WebAssembly.instantiate === "function",
    spawn: typeof Worker === "function" ? () => new Worker(workerUrl, { type: "module" }) : null,
    probe: async () => {
      try {
        const { ok } = await fetch(workerUrl, { method: "HEAD", cache: "no-store", signal: AbortSignal.timeout(PROBE_MS_MAX) });
        return ok ? "served" : "missing";
      } catch {
        return "silent";
      }
    },
  };
}

export class Engine {
  readonly #parts: EngineParts;
  readonly #listener: Listener;
  #worker: WorkerLike | null = null;
  #isStopped = false;
  #id = 0;
  /** Worlds that the page has left, and whose last posts may still come. */
  #leaving = 0;
  readonly #runs = new Map<number, (reached: boolean) => void>();
  readonly #links = new Map<number, (reproduction: Reproduction | null) => void>();
  readonly #calls = new Map<number, (result: CallResult) => void>();
  readonly #commands = new Map<number, (names: string[] | null) => void>();
  readonly #lookUps = new Map<number, (found: LookedUp | null) => void>();

  constructor(listener: Listener, parts: EngineParts = browserParts()) {
    this.#listener = listener;
    this.#parts = parts;
  }

  /** Begins a world anew. */
  open(world: Omit<OpenCommand, "kind">): void {
    if (!this.#parts.hasWasm) return this.#stop({ code: "noWasm", holes: { what: "" } });
    if (this.#parts.spawn === null) return this.#stop({ code: "noWorker", holes: { what: "" } });
    this.#settle();
    if (this.#worker === null || this.#isStopped) {
      this.#worker?.terminate();
      try {
        this.#worker = this.#parts.spawn();
      } catch (error) {
        // A policy of the page's host may forbid workers.
        return this.#stop({ code: "noWorker", holes: { what: String(error) } });
      }
      this.#isStopped = false;
      this.#leaving = 0;
      this.#listen(this.#worker);
    } else {
      this.#leaving += 1;
    }
    this.#worker.postMessage({ kind: "open", ...world });
  }

  send(command: Exclude<Command, { kind: "open" | "run" | "score" | "link" | "lookUp" | "call" | "commands" | "drawn" }>): void {
    if (!this.#isStopped) this.#worker?.postMessage(command);
  }

  /** Goes on to a goal, whether playing or not. `false` if the world ended before. */
  run(goal: Goal): Promise<boolean> {
    return this.#answer(this.#runs, false, (id) => ({ kind: "run", id, goal }));
  }

  /** Plays a score. `false` if it was left before its end. */
  perform(notes: Note[]): Promise<boolean> {
    return this.#answer(this.#runs, false, (id) => ({ kind: "score", id, notes }));
  }

  /** What makes the state that is shown again; `null` if the world has stopped. */
  reproduction(): Promise<Reproduction | null> {
    return this.#answer(this.#links, null, (id) => ({ kind: "link", id }));
  }

  /** How a node would read keys; `null` if the world has stopped. */
  lookUp(node: number, keys: string[]): Promise<LookedUp | null> {
    return this.#answer(this.#lookUps, null, (id) => ({ kind: "lookUp", id, node, keys }));
  }

  /** Sends a Redis command. */
  call(call: Omit<Call, "kind" | "id">): Promise<CallResult> {
    return this.#answer(this.#calls, NOT_SENT, (id) => ({ kind: "call", id, ...call }));
  }

  /** The names of the commands that `call` runs; `null` if there is no world. */
  commands(): Promise<string[] | null> {
    return this.#answer(this.#commands, null, (id) => ({ kind: "commands", id }));
  }

  /** Posts a command under a new number, and waits for what comes back under it; `missed` if the world has stopped. */
  #answer<T>(waiting: Map<number, (answer: T) => void>, missed: T, command: (id: number) => Command): Promise<T> {
    const worker = this.#worker;
    if (worker === null || this.#isStopped) return Promise.resolve(missed);
    return new Promise((resolve) => {
      const id = ++this.#id;
      waiting.set(id, resolve);
      worker.postMessage(command(id));
    });
  }

  close(): void {
    this.#settle();
    this.#worker?.terminate();
    this.#worker = null;
  }

  #listen(worker: WorkerLike): void {
    worker.onmessage = (event) => {
      if (worker === this.#worker) this.#on(event.data, worker);
    };
    worker.onerror = (event) => {
      if (worker !== this.#worker) return;
      // A worker whose script did not load tells no message.
      if (event.message) return this.#stop({ code: "panicked", holes: { what: event.message, event: "0" } });
      void this.#onUnloaded({ code: "noWorker", holes: { what: "" } });
    };
    worker.onmessageerror = () => {
      if (worker === this.#worker) this.#stop({ code: "panicked", holes: { what: "", event: "0" } });
    };
  }

  #on(post: Post, worker: WorkerLike): void {
    if (post.kind === "left") return void (this.#leaving -= 1);
    if (this.#leaving > 0 && post.kind !== "stopped") return;
    switch (post.kind) {
      case "ran":
        if (post.id === 0) return this.#listener(post);
        this.#runs.get(post.id)?.(post.reached);
        this.#runs.delete(post.id);
        return;
      case "link":
        this.#links.get(post.id)?.(post.reproduction);
        this.#links.delete(post.id);
        return;
      case "lookedUp":
        this.#lookUps.get(post.id)?.(post.found);
        this.#lookUps.delete(post.id);
        return;
      case "replied":
        this.#calls.get(post.id)?.(post.result);
        this.#calls.delete(post.id);
        return this.#listener(post);
      case "commands":
        this.#commands.get(post.id)?.(post.names);
        this.#commands.delete(post.id);
        return;
      case "stopped":
        this.#isStopped = true;
        this.#settle();
        if (post.trouble.code === "notLoaded") return void this.#onUnloaded(post.trouble);
        return this.#listener(post);
      case "frame":
        this.#listener(post);
        return worker.postMessage({ kind: "drawn" });
      case "replay":
        this.#listener(post);
        if (post.post.kind === "frame") worker.postMessage({ kind: "drawn" });
        return;
      default:
        return this.#listener(post);
    }
  }

  /** Something of the page did not come: why is known by asking for it once more. */
  async #onUnloaded(trouble: Trouble): Promise<void> {
    const worker = this.#worker;
    this.#isStopped = true;
    this.#settle();
    const probe = await this.#parts.probe();
    // Meanwhile another world may have been begun, or none wanted any more.
    if (worker !== this.#worker || !this.#isStopped) return;
    const code = probe === "silent" ? "serverGone" : probe === "missing" ? "notLoaded" : trouble.code;
    this.#stop({ ...trouble, code });
  }

  #stop(trouble: Trouble): void {
    this.#isStopped = true;
    this.#settle();
    this.#listener({ kind: "stopped", trouble, last: null });
  }

  /** Nobody waits for a world that is gone. */
  #settle(): void {
    for (const resolve of this.#runs.values()) resolve(false);
    for (const resolve of this.#links.values()) resolve(null);
    for (const resolve of this.#lookUps.values()) resolve(null);
    for (const resolve of this.#calls.values()) resolve(NO_REPLY);
    for (const resolve of this.#commands.values()) resolve(null);
    this.#calls.clear();
    this.#commands.clear();
    this.#lookUps.clear();
    this.#runs.clear();
    this.#links.clear();
  }
}
