import { KvorumError, invalid, removed } from "./errors.js";
import { failureOf, told } from "./failures.js";
import { holdFolder, isLock } from "./lock.js";

/** So much background work is done with a commit at most: some milliseconds. */
const TEND_BYTES = 512 << 10;
/** Writes that wait for no sync let the event loop turn after so long. */
const TURN_MS = 4;
/** A look whether the files are there costs as much as a write, and holds for less time than removing a folder takes. */
const LOOK_MS = 0.05;
/** The names of an engine's files: `FileId` in `core/src/storage/mod.rs`. */
const ENGINE_FILE = /^(CURRENT|\d{6,}\.(wal|sst|manifest|tmp))$/;
/** Only the owner may use a store's files and folders. */
const [FILE_MODE, FOLDER_MODE] = [0o600, 0o700];
const STICKY = 0o1000;

/** Taken now, for a test of the app may replace the timers later, and writes must not wait for those. */
const setImmediate = globalThis.process?.getBuiltinModule?.("node:timers")?.setImmediate;

/** The files of one folder, by the functions of Node that the module calls. Only syncs can be done in another thread. */
class FolderFiles {
  syncsInBackground = true;
  #fs;
  #folder;
  #marker;
  #names = null;
  /** The outcomes of the syncs that were started since `synced` was called. */
  #started = [];
  /** By file: how many syncs are under way, and whether it is to be closed after them. */
  #syncing = new Map();
  /** The open segments of the log. */
  #logs = new Set();
  #isRemoved = false;

  /** @param {string | null} marker a file that only this holder of the folder has, if there is one */
  constructor(fs, folder, marker) {
    this.#fs = fs;
    this.#folder = folder;
    this.#marker = marker;
  }
  /** Whether the store's files are still there. Without `isThorough` it takes one call of the system. */
  isThere(isThorough) {
    const fs = this.#fs;
    this.#isRemoved ||= this.#marker !== null && !fs.existsSync(this.#marker);
    if (isThorough) {
      this.#isRemoved ||= !fs.existsSync(`${this.#folder}/CURRENT`) || [...this.#logs].some((file) => told(() => fs.fstatSync(file).nlink) === 0);
    }
    return !this.#isRemoved;
  }
  open(name, make) {
    const file = told(() => this.#fs.openSync(this.#path(name), make ? "wx+" : "r+", FILE_MODE));
    if (file >= 0 && name.endsWith(".wal")) this.#logs.add(file);
    return file;
  }
  close(file) {
    this.#logs.delete(file);
    // Its number could go to another file before the other thread uses it.
    if (this.#syncing.has(file)) this.#syncing.get(file).isClosed = true;
    else told(() => this.#fs.closeSync(file));
  }
  size(file) {
    return told(() => this.#fs.fstatSync(file).size);
  }
  read(file, offset, buffer) {
    return told(() => {
      let done = 0;
      while (done < buffer.length) {
        const count = this.#fs.readSync(file, buffer, done, buffer.length - done, offset + done);
        if (count === 0) break;
        done += count;
      }
      return done;
    });
  }
  write(file, offset, bytes) {
    return told(() => {
      let done = 0;
      while (done < bytes.length) done += this.#fs.writeSync(file, bytes, done, bytes.length - done, offset + done);
      return done;
    });
  }
  truncate(file, bytes) {
    return told(() => this.#fs.ftruncateSync(file, bytes) ?? 0);
  }
  sync(file) {
    return told(() => this.#fs.fdatasyncSync(file) ?? 0);
  }
  rename(from, to) {
    return told(() => this.#fs.renameSync(this.#path(from), this.#path(to)) ?? 0);
  }
  remove(name) {
    return told(() => this.#fs.unlinkSync(this.#path(name)) ?? 0);
  }
  list() {
    return told(() => this.#fs.readdirSync(this.#folder));
  }
  syncNames() {
    return told(() => (syncsFolders() ? (this.#fs.fsyncSync(this.#openNames()) ?? 0) : 0));
  }
  beforeOwnBatch() {}
  startSync(file) {
    return this.#start("fdatasync", file);
  }
  startSyncNames() {
    return told(() => (syncsFolders() ? this.#start("fsync", this.#openNames()) : 0));
  }
  /** The outcome of the syncs that were started since the last call: 0, or the first failure. */
  async synced() {
    return (await Promise.all(this.#started.splice(0))).find((outcome) => outcome < 0) ?? 0;
  }
  end() {
    if (this.#names !== null) this.close(this.#names);
    this.#names = null;
  }

  #start(sync, file) {
    const syncing = this.#syncing.get(file) ?? { count: 0, isClosed: false };
    this.#syncing.set(file, syncing);
    syncing.count += 1;
    const done = new Promise((resolve, reject) => this.#fs[sync](file, (error) => (error ? reject(error) : resolve(0))));
    this.#started.push(
      done.catch(failureOf).finally(() => {
        if ((syncing.count -= 1) > 0) return;
        this.#syncing.delete(file);
        if (syncing.isClosed) this.close(file);
      }),
    );
    return 0;
  }
  #openNames() {
    return (this.#names ??= this.#fs.openSync(this.#folder, "r"));
  }
  #path(name) {
    // Another store may have a new folder under the same path by now.
    if (!this.isThere(false)) throw Object.assign(new Error("the folder was removed"), { code: "ENOENT" });
    return `${this.#folder}/${name}`;
  }
}

/** Windows cannot sync a folder. Its file systems keep a journal of names. */
function syncsFolders() {
  return process.platform !== "win32";
}

export function hasFolders() {
  return typeof globalThis.process?.getBuiltinModule?.("node:fs")?.fdatasyncSync === "function";
}

/**
 * Opens a folder for one store, and makes it if it is not there. `files` is for the module, `host` for the `Engine`.
 * @param {string} name
 */
export async function openFolder(name) {
  const { fs, path, folder } = located(name);
  try {
    makeFolder(fs, path, folder);
    const { marker, letGo } = await holdStore(fs, path, folder);
    closeToOthers(fs, path, folder);
    const files = new FolderFiles(fs, folder, marker);
    return { files, host: hostOf(files, letGo) };
  } catch (cause) {
    throw unusable(folder, cause, "opened");
  }
}

/**
 * Removes the files of a store that nobody has open, and the folder unless other files are in it.
 * @param {string} name
 */
export async function destroyFolder(name) {
  const { fs, path, folder } = located(name);
  try {
    if (!fs.existsSync(folder)) return;
    const { letGo } = await holdStore(fs, path, folder);
    try {
      // CURRENT goes first, so that what a crash leaves is refused as damaged and is never taken for the whole store.
      const names = fs.readdirSync(folder).filter((name) => ENGINE_FILE.test(name)).sort().reverse();
      for (const name of names) await fs.promises.unlink(path.join(folder, name));
    } finally {
      letGo();
    }
    await fs.promises.rmdir(folder).catch(() => {}); // It holds files of somebody else, or is a link or a mount point.
  } catch (cause) {
    throw unusable(folder, cause, "removed");
  }
}

function located(name) {
  if (typeof name !== "string" || name === "" || name.includes("\0")) {
    throw invalid("`name` must be the path of a folder, as text");
  }
  if (!hasFolders()) throw new KvorumError("STORAGE_UNAVAILABLE", 'there is no storage "file" here: it needs Node, Bun or Deno');
  const [fs, path] = ["node:fs", "node:path"].map((module) => process.getBuiltinModule(module));
  return { fs, path, folder: path.resolve(name) };
}

function holdStore(fs, path, folder) {
  refuseServers(fs, path, folder);
  refuseOthers(fs, path, folder);
  return holdFolder(folder);
}

/** @returns {import("./engine.js").Host} */
function hostOf(files, letGo) {
  const pause = () => new Promise((done) => setImmediate(done));
  const { performance } = process.getBuiltinModule("node:perf_hooks");
  /** When the first commit of this turn of the event loop came, and when the files were last looked for. */
  let [turnBegan, looked] = [null, 0];
  return {
    storage: "file",
    tendBytes: TEND_BYTES,
    pause,
    confirm(isSynced) {
      const [now, isThorough] = [performance.now(), isSynced || turnBegan === null];
      if (isThorough || now - looked > LOOK_MS) {
        if (!files.isThere(isThorough)) return Promise.reject(removed());
        looked = now;
      }
      if (isSynced) return undefined;
      // A loop of awaited writes consists of microtasks, and would keep timers and sockets waiting until it ends.
      if (turnBegan !== null) return now - turnBegan > TURN_MS ? pause() : undefined;
      turnBegan = now;
      setImmediate(() => (turnBegan = null));
      return undefined;
    },
    synced: () => files.synced(),
    end() {
      files.end();
      letGo();
    },
  };
}

/** Makes a folder and those above it. Node's own way to do that never ends where the system refuses with "not found". */
function makeFolder(fs, path, folder) {
  const above = path.dirname(folder);
  try {
    fs.mkdirSync(folder, FOLDER_MODE);
  } catch (error) {
    if (error.code === "EEXIST" && fs.statSync(folder).isDirectory()) return;
    if (error.code !== "ENOENT" || fs.existsSync(above)) throw error;
    makeFolder(fs, path, above);
    fs.mkdirSync(folder, FOLDER_MODE);
  }
  if (!syncsFolders()) return;
  // Its name should survive a power cut as what is in it does.
  const opened = fs.openSync(above, "r");
  try {
    fs.fsyncSync(opened);
  } catch {
    // Some file systems cannot promise that.
  } finally {
    fs.closeSync(opened);
  }
}

/**
 * Takes the rights of other accounts away, which an older version or a copy has given them. A folder that has other files too, or
 * is for all as `/tmp` is, keeps its mode.
 */
function closeToOthers(fs, path, folder) {
  if (process.platform === "win32") return;
  const close = (place, mode) => {
    try {
      const found = fs.statSync(place).mode;
      if ((found & 0o077) !== 0 && (found & STICKY) === 0) fs.chmodSync(place, found & mode);
    } catch {
      // It belongs to another account, which has shared it, or its file system has no modes.
    }
  };
  const names = told(() => fs.readdirSync(folder));
  if (!Array.isArray(names)) return; // The engine meets the same failure, and reports it.
  const own = names.filter((name) => ENGINE_FILE.test(name) || isLock(name));
  own.forEach((name) => close(path.join(folder, name), FILE_MODE));
  if (own.length === names.length) close(folder, FOLDER_MODE);
}

/** LevelDB and its kin keep a file of the same name, which would be taken for damage. */
function refuseOthers(fs, path, folder) {
  const current = path.join(folder, "CURRENT");
  if (fs.existsSync(current) && fs.readFileSync(current, "latin1").startsWith("MANIFEST-")) {
    throw new KvorumError("STORAGE_UNAVAILABLE", `${folder} holds a LevelDB or RocksDB database: give this store a folder of its own`);
  }
}

/** A server keeps other records in its engines: a value written among them would be damage to it. */
function refuseServers(fs, path, folder) {
  const isServers = (root) => fs.existsSync(path.join(root, "node")) && fs.existsSync(path.join(root, "shard-0"));
  const isShard = /^shard-\d+$/.test(path.basename(folder)) && isServers(path.dirname(folder));
  if (isShard || (isServers(folder) && !fs.existsSync(path.join(folder, "CURRENT")))) {
    throw new KvorumError("STORAGE_UNAVAILABLE", `${folder} belongs to a kvorum server: give this store a folder of its own; \`kvorum export\` gets the server's data out`);
  }
}

const ADVICE = {
  EACCES: "this user may not write there: choose another folder, or change who may write to it",
  EPERM: "this user may not write there: choose another folder, or change who may write to it",
  EROFS: "its file system is read-only: choose another folder",
  ENOSPC: "the disk is full: free some space and try again",
  EDQUOT: "this user's share of the disk is full: free some space and try again",
  ENOTSUP: "its file system has no sockets, which lock the folder: use one on a local disk",
  EOPNOTSUPP: "its file system has no sockets, which lock the folder: use one on a local disk",
  ENOENT: "no folder can be made there: choose another one",
  ENOTDIR: "part of the path is a file: choose another folder",
  EEXIST: "there is a file of this name: choose another folder",
  ENAMETOOLONG: "the path is too long: choose a shorter one",
  EMFILE: "too many files are open: close some and try again",
};

/** Why a folder cannot be used, and what to do. */
function unusable(folder, cause, verb) {
  if (cause instanceof KvorumError) return cause;
  const code = cause?.code;
  const isFull = code === "ENOSPC" || code === "EDQUOT";
  const retryable = isFull || code === "EMFILE";
  const message = `the store in ${folder} cannot be ${verb}: ${ADVICE[code] ?? cause?.message ?? String(cause)}`;
  return new KvorumError(isFull ? "STORAGE_FULL" : "STORAGE_UNAVAILABLE", message, { cause, retryable });
}
