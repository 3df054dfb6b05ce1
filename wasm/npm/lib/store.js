import { choice, integer, optionsOf } from "./check.js";
import { destroyShared } from "./destroy.js";
import { keysIn, valuesIn } from "./encoding.js";
import { Engine } from "./engine.js";
import { KvorumError, invalid } from "./errors.js";
import { destroyFolder, hasFolders, openFolder } from "./folder.js";
import { VIEW, encodingsOf } from "./reader.js";
import { Remote } from "./remote.js";
import { moduleOfStore } from "./small.js";
import { Sublevel } from "./sublevel.js";

const MEMTABLE_BYTES = 4 * 1024 * 1024;
const OPTIONS = ["name", "storage", "durability", "keyEncoding", "valueEncoding", "memtableBytes", "wasm", "worker"];
const STORAGES = ["memory", "file", "opfs", "auto"];
/** Known to this file alone, so that only `open` makes stores. */
const INSIDE = Symbol("inside");

/** One engine: commit log, memtable, SSTables. */
export class Store extends Sublevel {
  constructor(inside, view) {
    if (inside !== INSIDE) throw invalid("a store is made with `await Store.open(options)`");
    super(view);
  }

  static async open(options) {
    const given = optionsOf(options, "the store's options", OPTIONS);
    const { storage, memtableBytes = MEMTABLE_BYTES, durability } = given;
    if (typeof storage === "string" && !STORAGES.includes(storage)) {
      throw new KvorumError("STORAGE_UNAVAILABLE", `there is no storage "${storage}"; there are ${STORAGES.map((known) => `"${known}"`).join(", ")}`);
    }
    choice(storage, "storage", STORAGES);
    integer(memtableBytes, "memtableBytes", 1024, 1024 * 1024 * 1024);
    if (durability !== undefined) choice(durability, "durability", ["always", "interval", "memory"]);
    const { keyEncoding = "bytes", valueEncoding = "bytes" } = encodingsOf(given);
    const engine = await engineOn({ ...given, memtableBytes });
    return new Store(INSIDE, { engine, prefix: new Uint8Array(), keys: keysIn(keyEncoding), values: valuesIn(valueEncoding) });
  }

  static async destroy(name, options) {
    const { storage = "auto" } = optionsOf(options, "the options of `destroy`", ["storage"]);
    choice(storage, "storage", ["file", "opfs", "auto"]);
    await (isInFolder(storage) ? destroyFolder(name) : destroyShared(name));
  }

  get storage() {
    return this[VIEW].engine.storage;
  }
  async stats() {
    return this[VIEW].engine.stats();
  }
  async flush() {
    await this[VIEW].engine.flush();
  }
  async compact() {
    await this[VIEW].engine.compact();
  }
  async close() {
    await this[VIEW].engine.close();
  }
  async [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]() {
    await this.close();
  }
}

function isInFolder(storage) {
  return storage === "file" || (storage === "auto" && hasFolders());
}

function engineOn({ name, storage, durability, memtableBytes, wasm, worker }) {
  if (worker !== undefined && typeof worker !== "string" && typeof worker?.href !== "string") {
    throw invalid("`worker` must be the address of the package's lib/worker.js, as text or a URL");
  }
  if (storage === "memory") {
    if (durability !== undefined && durability !== "memory") throw invalid(`\`durability\` "${durability}" needs a storage that keeps data`);
    return inMemory(memtableBytes, wasm);
  }
  if (name === undefined) throw invalid("a store that keeps its data needs a `name`");
  const options = { name, durability: durability ?? "always", memtableBytes, wasm };
  return isInFolder(storage) ? inFiles(options) : Remote.open({ ...options, worker });
}

async function inMemory(memtableBytes, wasm) {
  const module = await moduleOfStore(wasm);
  const host = { storage: "memory", tendBytes: Infinity, pause: () => new Promise((done) => setTimeout(done)), confirm() {}, end() {} };
  return new Engine(module, module.call(({ Store }) => Store.open(memtableBytes)), host);
}

async function inFiles({ name, durability, memtableBytes, wasm }) {
  if (!hasFolders()) throw new KvorumError("STORAGE_UNAVAILABLE", 'there are no files here; browsers have storage "opfs"');
  const module = await moduleOfStore(wasm);
  const { files, host } = await openFolder(name);
  try {
    const handle = module.call(({ Store }) => Store.openFiles(files, memtableBytes));
    return new Engine(module, handle, host, durability);
  } catch (error) {
    host.end();
    throw error;
  }
}
