import init, * as bindings from "../dist/kvorum_wasm.js";
import { KvorumError, invalid } from "./errors.js";

/** What to do if the package does not find its own files. */
export const BUNDLER_ADVICE =
  "A bundler may have moved the package away from its files. " +
  'With the dev server of Vite 7 or older, set `optimizeDeps: { exclude: ["kvorum"] }`. ' +
  "With esbuild, serve a copy of node_modules/kvorum and give the options `worker` (its lib/worker.js) or `wasm` (its dist/kvorum.wasm); " +
  "for Node, use --external:kvorum";

/**
 * A WebAssembly module with its bindings. All calls go through it: one that traps leaves the module's memory half changed, and
 * no later one may see it.
 * @template Bindings
 */
export class Module {
  #init;
  #bindings;
  #address;
  /** @type {Promise<void> | null} */
  #loading = null;
  /** @type {KvorumError | null} */
  #stopped = null;
  /** What it was loaded from, if somebody gave it: other threads load from there, too. */
  given;

  /**
   * @param {(from: { module_or_path: unknown }) => Promise<unknown>} init
   * @param {Bindings & { lastPanic(): string }} bindings
   * @param {() => URL} address where it lies, unless somebody gives it. A function, for in some bundles it throws
   */
  constructor(init, bindings, address) {
    this.#init = init;
    this.#bindings = bindings;
    this.#address = address;
  }
  /** Whether it is loaded, or will be soon. */
  get isLoaded() {
    return this.#loading !== null;
  }
  /**
   * Loads it once. What failed may be tried again.
   * @param {import("../index.js").LoadOptions["wasm"]} [wasm]
   */
  load(wasm) {
    this.#loading ??= this.#instantiate(wasm).catch((cause) => {
      this.#loading = null;
      if (cause instanceof KvorumError) throw cause;
      const reason = cause instanceof Error ? cause.message : String(cause);
      throw new KvorumError("LOAD_FAILED", `the WebAssembly module could not be loaded: ${reason}${wasm === undefined ? `. ${BUNDLER_ADVICE}` : ""}`, { cause });
    });
    return this.#loading;
  }
  async #instantiate(wasm) {
    if (typeof WebAssembly !== "object") throw new Error("there is no WebAssembly here");
    const source = await wasm;
    // A response can be read once.
    this.given = typeof Response === "function" && source instanceof Response ? source.clone().arrayBuffer() : source;
    await this.#init({ module_or_path: await bytesOfFile(source ?? this.#address()) });
  }
  /**
   * @template T
   * @param {(module: Bindings) => T} body
   * @returns {T}
   */
  call(body) {
    if (this.#stopped !== null) throw again(this.#stopped);
    try {
      return body(this.#bindings);
    } catch (error) {
      throw this.#translated(error);
    }
  }
  /** @param {unknown} error */
  #translated(error) {
    if (isTrap(error)) {
      const message = `the module has stopped for good: ${this.#lastPanic() || error.message}`;
      this.#stopped = new KvorumError("PANICKED", message, { cause: error });
      return again(this.#stopped);
    }
    if (error instanceof Error) return error;
    const { code, message, retryable, refusal, script } = /** @type {any} */ (error);
    return new KvorumError(code, message, { retryable, refusal, script });
  }
  #lastPanic() {
    try {
      return this.#bindings.lastPanic();
    } catch {
      return ""; // Too broken even for that; what the engine said is told instead.
    }
  }
}

/** The module with everything in it. */
export const whole = new Module(init, bindings, () => new URL("../dist/kvorum.wasm", import.meta.url));

/** @param {import("../index.js").LoadOptions} [options] */
export function load(options = {}) {
  if (typeof options !== "object" || options === null) {
    return Promise.reject(invalid("the options of `load` must be an object"));
  }
  return whole.load(options.wasm);
}

/**
 * Node's `fetch` reads no files. Asked of the process rather than imported, so that bundlers for pages find nothing
 * here that they would have to replace.
 * @param {NonNullable<import("../index.js").LoadOptions["wasm"]>} source
 */
async function bytesOfFile(source) {
  // As text, for under jsdom the global `URL` is not that of Node.
  const address = typeof source === "string" ? source : source?.href;
  const files = address?.startsWith("file:") ? globalThis.process?.getBuiltinModule?.("node:fs/promises") : undefined;
  return files ? files.readFile(process.getBuiltinModule("node:url").fileURLToPath(address)) : (address ?? source);
}

/** @param {KvorumError} first */
function again(first) {
  return new KvorumError("PANICKED", first.message, { cause: first.cause });
}

/**
 * A stack that overflows inside the module unwinds it like a trap. Engines name that error differently.
 * @param {unknown} error
 * @returns {error is Error}
 */
function isTrap(error) {
  if (error instanceof WebAssembly.RuntimeError) return true;
  return error instanceof Error && /call stack|recursion/.test(error.message);
}
