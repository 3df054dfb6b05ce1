import fs from "node:fs";
import { join } from "node:path";

const PATCHED = ["openSync", "closeSync", "writeSync", "ftruncateSync", "fdatasyncSync", "fsyncSync", "fdatasync", "fsync", "renameSync", "unlinkSync"];

/**
 * A disk under the files of one folder that loses, when its power is cut, every byte and every name that was not synced. It
 * stands between the package and Node's file functions, so the package itself runs unchanged.
 */
export class PowerDisk {
  #folder;
  #real = Object.fromEntries(PATCHED.map((name) => [name, fs[name]]));
  /** Open files by descriptor; the folder itself is `null`. */
  #open = new Map();
  /** Which content lies under each name now, and what a cut leaves. */
  #names = new Map();
  #durableNames = new Map();
  #callsLeft = Infinity;
  #syncCount = 0;

  /** @param {string} folder is emptied by each cut but for what is durable */
  constructor(folder) {
    this.#folder = folder;
    for (const name of PATCHED) fs[name] = (...args) => this[name](...args);
  }
  /** The power is cut after so many more calls that change something. */
  cutAfter(calls) {
    this.#callsLeft = calls;
  }
  get isOff() {
    return this.#callsLeft <= 0;
  }
  /** The power is back, and what was durable is there. */
  restore() {
    this.#callsLeft = Infinity;
    for (const name of this.#files()) this.#real.unlinkSync(join(this.#folder, name));
    this.#names = new Map(this.#durableNames);
    for (const [name, content] of this.#names) fs.writeFileSync(join(this.#folder, name), content.durable);
  }
  end() {
    Object.assign(fs, this.#real);
  }

  openSync(path, flags, ...more) {
    const isOurs = String(path).startsWith(`${this.#folder}/`);
    if (isOurs && flags !== "r+") this.#change();
    const file = this.#real.openSync(path, flags, ...more);
    const name = String(path).slice(this.#folder.length + 1);
    if (isOurs) {
      if (!this.#names.has(name)) this.#names.set(name, { durable: Buffer.alloc(0) });
      this.#open.set(file, this.#names.get(name));
    } else if (path === this.#folder) {
      this.#open.set(file, null);
    }
    return file;
  }
  closeSync(file) {
    this.#open.delete(file);
    this.#real.closeSync(file);
  }
  writeSync(file, ...more) {
    if (this.#open.has(file)) this.#change();
    return this.#real.writeSync(file, ...more);
  }
  ftruncateSync(file, ...more) {
    if (this.#open.has(file)) this.#change();
    return this.#real.ftruncateSync(file, ...more);
  }
  fdatasyncSync(file) {
    if (!this.#open.has(file)) return this.#real.fdatasyncSync(file);
    this.#beginSync(file)();
  }
  fsyncSync(file) {
    if (!this.#open.has(file)) return this.#real.fsyncSync(file);
    this.#beginSync(file)();
  }
  fdatasync(file, done) {
    this.#syncLater(file, done);
  }
  fsync(file, done) {
    this.#syncLater(file, done);
  }
  renameSync(from, to) {
    const [old, name] = [from, to].map((path) => String(path).slice(this.#folder.length + 1));
    if (this.#names.has(old)) {
      this.#change();
      this.#names.set(name, this.#names.get(old));
      this.#names.delete(old);
    }
    this.#real.renameSync(from, to);
  }
  unlinkSync(path) {
    const name = String(path).slice(this.#folder.length + 1);
    if (this.#names.has(name)) {
      this.#change();
      this.#names.delete(name);
    }
    this.#real.unlinkSync(path);
  }

  /** A sync covers what was written before it began. Returns what ends it. */
  #beginSync(file) {
    const [content, names] = [this.#open.get(file), new Map(this.#names)];
    const bytes = Buffer.alloc(content === null ? 0 : fs.fstatSync(file).size);
    if (content !== null) fs.readSync(file, bytes, 0, bytes.length, 0);
    return () => {
      this.#change();
      if (content === null) this.#durableNames = names;
      else content.durable = bytes;
    };
  }
  /** Syncs take different numbers of turns, so that later ones overtake earlier ones and writes come in between. */
  async #syncLater(file, done) {
    const end = this.#beginSync(file);
    for (let turns = (this.#syncCount++ * 7) % 5; turns >= 0; turns -= 1) await new Promise((next) => setImmediate(next));
    try {
      end();
    } catch (error) {
      return done(error);
    }
    done(null);
  }
  #files() {
    return fs.readdirSync(this.#folder).filter((name) => !name.startsWith("lock-"));
  }
  #change() {
    if (this.isOff) throw Object.assign(new Error("the power is off"), { code: "EIO", errno: -5 });
    this.#callsLeft -= 1;
  }
}
