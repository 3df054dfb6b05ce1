import { KvorumError } from "./errors.js";
import { NO_SPACE, TOO_MANY_OPEN, told } from "./failures.js";

/** What a file begins with: whether it is ours, how often it was renamed, its name, and a sum over these. */
const HEAD_BYTES = 4096;
const NAME_BYTES_MAX = 40;
const MAGIC = 0x6b766f31;
/** The module makes fewer files than this between two calls of `grow`. */
const FREE_COUNT = 16;
/** So many free ones stay open in any case, also if they have held data. */
const FREE_COUNT_MIN = 8;
/** More free ones than this are given back when a store is opened. */
const FREE_COUNT_MAX = 64;
/** The longest of the growing pauses while files are held: about 20 seconds in all. */
const FREE_WAIT_MS_MAX = 8_000;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * The files of a store in a browser's private file system, by the synchronous functions that the module calls.
 *
 * Browsers open files asynchronously only. So some are open ahead, under names that mean nothing, and each says in its first
 * bytes which file of the store it is. Making, renaming and removing a file changes those bytes alone.
 *
 * Chromium counts an open file against the quota with the greatest length that it has had, rounded up to a power of two and to
 * at least 1 MiB. So a file that was removed is closed, and opened again as a free one. But closing never returns once the site's
 * data was cleared: it is done only right after a look at the files, or when the quota is full.
 *
 * Source: the "opfs-sahpool" VFS of SQLite. Differs: a rename that replaces a file is atomic, for the engine relies on it. Of
 * two files of one name the one that was renamed later counts.
 */
export class Pool {
  syncsInBackground = false;
  /** Called before each write. What it returns below 0 is the failure of that write. */
  beforeWrite = () => 0;
  /** Called before the module writes a batch that nobody has asked for. */
  beforeOwnBatch = () => {};
  #folder;
  /** Ends, and never fails, when the files that are being opened are open. */
  #growing = Promise.resolve();
  /** `{ id, file, name, generation, wasUsed }` by number. No name: free. No file: closed until `grow` wants it. */
  #slots = [];
  #byName = new Map();
  /** Heads that were erased and are not durable yet. */
  #erased = new Set();
  #generation = 0;
  #isEnded = false;

  /** @param {FileSystemDirectoryHandle} folder */
  static async open(folder) {
    const pool = new Pool();
    pool.#folder = folder;
    const found = [];
    for await (const handle of folder.values()) if (handle.kind === "file") found.push(handle);
    const opened = await Promise.allSettled(found.map(async (handle) => ({ id: handle.name, file: await handle.createSyncAccessHandle() })));
    const failed = opened.find(({ status }) => status === "rejected");
    for (const { value } of opened) if (value !== undefined) pool.#take(value);
    if (failed !== undefined) {
      await pool.end();
      throw failed.reason;
    }
    const surplus = pool.#slots.filter(({ name }) => name === null).slice(FREE_COUNT_MAX);
    for (const slot of surplus) {
      slot.file.close();
      pool.#slots.splice(pool.#slots.indexOf(slot), 1);
      await folder.removeEntry(slot.id);
    }
    pool.#slots.forEach(({ name }, number) => name !== null && pool.#byName.set(name, number));
    // At a full quota the files that are there may do. If not, the engine says what is missing.
    await pool.grow().catch(async (error) => {
      if (pool.#byName.has("CURRENT")) return;
      await pool.end();
      throw error;
    });
    return pool;
  }
  /** Opens files ahead, so that `count` are free, and closes those that were removed. */
  grow(count = FREE_COUNT) {
    const grown = this.#growing.then(() => this.#grow(count));
    this.#growing = grown.catch(() => {});
    return grown;
  }
  /** Whether `grow` has something to do. */
  get isShort() {
    return this.holdsSpace || this.#slots.filter(isFresh).length < FREE_COUNT;
  }
  /** Whether `grow` would give space back to the quota. */
  get holdsSpace() {
    return this.#slots.some(isUsed);
  }
  /** Whether the files are still there. A browser that clears a site's data lets open files take writes as before. */
  async isThere() {
    const slot = this.#slots[this.#byName.get("CURRENT") ?? 0];
    if (slot === undefined) return true; // It is closed.
    return this.#folder.getFileHandle(slot.id).then(() => true, (error) => error?.name !== "NotFoundError");
  }
  async #grow(count) {
    const missing = count - this.#slots.filter(isFresh).length;
    if (this.#isEnded) return;
    const closed = this.#slots.filter(({ file }) => file === null);
    const made = Array.from({ length: missing }, async (_, index) => {
      const id = closed[index]?.id ?? crypto.randomUUID();
      const handle = await this.#folder.getFileHandle(id, { create: true });
      const file = await handle.createSyncAccessHandle();
      // The next leader could not open it.
      if (this.#isEnded) file.close();
      else if (index < closed.length) closed[index].file = file;
      else this.#slots.push({ id, file, name: null, generation: 0 });
    });
    const failed = (await Promise.allSettled(made)).find(({ status }) => status === "rejected");
    if (this.holdsSpace && (await this.isThere())) this.#closeUsed();
    if (failed !== undefined) throw failed.reason;
  }
  async end() {
    this.#isEnded = true;
    if (await this.isThere()) for (const { file } of this.#slots) told(() => file?.close());
    this.#slots = [];
    this.#byName.clear();
  }

  open(name, make) {
    return this.#withSpace(() => {
      const found = this.#byName.get(name);
      if (!make) return found ?? failure("NotFoundError");
      if (found !== undefined) return failure("EEXIST");
      // One that was used is counted against the quota already, but a small file would keep all of that.
      const [used, fresh] = [this.#slots.findIndex(isUsed), this.#slots.findIndex(isFresh)];
      const number = fresh === -1 || (used !== -1 && this.#freeCount <= FREE_COUNT_MIN) ? used : fresh;
      if (number === -1) return TOO_MANY_OPEN;
      this.#slots[number].file.truncate(HEAD_BYTES);
      this.#name(number, name);
      return number;
    });
  }
  close() {}
  size(number) {
    return told(() => Math.max(this.#slots[number].file.getSize() - HEAD_BYTES, 0));
  }
  read(number, offset, buffer) {
    return told(() => this.#slots[number].file.read(buffer, { at: HEAD_BYTES + offset }));
  }
  write(number, offset, bytes) {
    const before = this.beforeWrite();
    if (before < 0) return before;
    return this.#withSpace(() => {
      const count = this.#slots[number].file.write(bytes, { at: HEAD_BYTES + offset });
      return count === bytes.length ? count : NO_SPACE;
    });
  }
  truncate(number, bytes) {
    return this.#withSpace(() => {
      const { file } = this.#slots[number];
      file.truncate(HEAD_BYTES + bytes);
      // In a private window, Chromium reports no error when the quota keeps a file from growing.
      return file.getSize() < HEAD_BYTES + bytes ? NO_SPACE : 0;
    });
  }
  sync(number) {
    return told(() => this.#slots[number].file.flush() ?? 0);
  }
  rename(from, to) {
    return told(() => {
      const [number, replaced] = [this.#byName.get(from), this.#byName.get(to)];
      if (number === undefined) return failure("NotFoundError");
      this.#name(number, to);
      this.#byName.delete(from);
      if (replaced !== undefined) this.#erase(replaced);
      return 0;
    });
  }
  remove(name) {
    return told(() => {
      const number = this.#byName.get(name);
      if (number === undefined) return failure("NotFoundError");
      this.#byName.delete(name);
      this.#erase(number);
      return 0;
    });
  }
  list() {
    return [...this.#byName.keys()];
  }
  syncNames() {
    return told(() => {
      for (const number of this.#erased) this.#slots[number].file.flush();
      this.#erased.clear();
      return 0;
    });
  }

  /** Takes a file that was found. Of two with the same name the older one was being replaced. */
  #take({ id, file }) {
    const slot = { id, file, ...readHead(file) };
    const same = slot.name === null ? undefined : this.#slots.find(({ name }) => name === slot.name);
    if (same !== undefined) {
      const older = same.generation < slot.generation ? same : slot;
      older.name = null;
      writeHead(older.file, null, 0);
      older.file.truncate(HEAD_BYTES);
    }
    this.#generation = Math.max(this.#generation, slot.generation);
    this.#slots.push(slot);
  }
  /** Gives a file its name, durably: names are changed rarely. */
  #name(number, name) {
    const slot = this.#slots[number];
    this.#generation += 1;
    writeHead(slot.file, name, this.#generation);
    slot.file.flush();
    [slot.name, slot.generation] = [name, this.#generation];
    this.#byName.set(name, number);
    this.#erased.delete(number);
  }
  #erase(number) {
    const slot = this.#slots[number];
    [slot.name, slot.wasUsed] = [null, true];
    writeHead(slot.file, null, 0);
    slot.file.truncate(HEAD_BYTES);
    this.#erased.add(number);
  }
  get #freeCount() {
    return this.#slots.filter((slot) => isFresh(slot) || isUsed(slot)).length;
  }
  /** Does what may need more of the quota. If that is full, tries again with the space of removed files. */
  #withSpace(work) {
    const result = told(work);
    if (result !== NO_SPACE || !this.holdsSpace) return result;
    return told(() => {
      this.#closeUsed();
      return work();
    });
  }
  /** Gives the space of removed files back to the quota. */
  #closeUsed() {
    for (const [number, slot] of this.#slots.entries()) {
      if (!isUsed(slot) || this.#freeCount <= FREE_COUNT_MIN) continue;
      if (this.#erased.has(number)) slot.file.flush();
      this.#erased.delete(number);
      slot.file.close();
      [slot.file, slot.wasUsed] = [null, false];
    }
  }
}

/** Free and open, and takes no space. */
function isFresh({ name, file, wasUsed }) {
  return name === null && file !== null && !wasUsed;
}

/** Free and open, and takes the space of what it has held. */
function isUsed({ name, wasUsed }) {
  return name === null && wasUsed === true;
}

function failure(name) {
  throw Object.assign(new Error(name), { code: name });
}

/** FNV-1a. */
export function sumOf(bytes) {
  return bytes.reduce((sum, byte) => Math.imul(sum ^ byte, 0x0100_0193) >>> 0, 0x811c_9dc5);
}

function writeHead(file, name, generation) {
  const head = new Uint8Array(HEAD_BYTES);
  if (name !== null) {
    const [view, text] = [new DataView(head.buffer), encoder.encode(name)];
    view.setUint32(0, MAGIC);
    view.setFloat64(4, generation);
    view.setUint8(12, text.length);
    head.set(text, 13);
    view.setUint32(13 + NAME_BYTES_MAX, sumOf(head.subarray(0, 13 + NAME_BYTES_MAX)));
  }
  if (file.write(head, { at: 0 }) !== HEAD_BYTES) throw Object.assign(new Error("no space"), { code: "ENOSPC" });
}

function readHead(file) {
  const head = new Uint8Array(17 + NAME_BYTES_MAX);
  file.read(head, { at: 0 });
  const view = new DataView(head.buffer);
  const isWhole = view.getUint32(0) === MAGIC && view.getUint32(13 + NAME_BYTES_MAX) === sumOf(head.subarray(0, 13 + NAME_BYTES_MAX));
  if (!isWhole) return { name: null, generation: 0 };
  return { name: decoder.decode(head.subarray(13, 13 + view.getUint8(12))), generation: view.getFloat64(4) };
}

/** The private file system of this site. */
export async function privateFiles() {
  try {
    return await navigator.storage.getDirectory();
  } catch (cause) {
    const message = `the browser refuses to store data for this site (${cause.message}): allow it in the browser's settings, or leave the private window`;
    throw new KvorumError("STORAGE_UNAVAILABLE", message, { cause });
  }
}

/**
 * The folder of a store there. Without `create` it fails with a `NotFoundError` if there is none.
 * @param {string} name
 * @param {boolean} create
 */
export async function folderOf(name, create) {
  const all = await (await privateFiles()).getDirectoryHandle("kvorum", { create });
  return all.getDirectoryHandle(folderName(name), { create });
}

/** @param {string} name */
export async function removeFolder(name) {
  try {
    const all = await (await privateFiles()).getDirectoryHandle("kvorum");
    await all.removeEntry(folderName(name), { recursive: true });
  } catch (error) {
    if (error?.name !== "NotFoundError") throw error;
  }
}

/**
 * Tries until the files are free: a worker that was ended just now may still have them for a moment.
 * @template T
 * @param {() => Promise<T>} use
 * @returns {Promise<T>}
 */
export async function whenFree(use) {
  for (let waitMs = 10; ; waitMs *= 1.5) {
    try {
      return await use();
    } catch (error) {
      const isHeld = error?.name === "NoModificationAllowedError" || error?.name === "InvalidStateError";
      if (!isHeld || waitMs > FREE_WAIT_MS_MAX) throw error;
      await new Promise((done) => setTimeout(done, waitMs));
    }
  }
}

/** A name of the user's is text; file names exclude some. */
function folderName(name) {
  return encodeURIComponent(name).replaceAll(".", "%2E");
}
