import { AbstractIterator, AbstractKeyIterator, AbstractLevel, AbstractSnapshot, AbstractSublevel, AbstractValueIterator } from "abstract-level";
import { invalid } from "./errors.js";
import { checkJson } from "./json.js";
import { checkClearing, compare } from "./range.js";
import { Store } from "./store.js";

const MANIFEST = { encodings: { view: true }, has: true, explicitSnapshots: true };
const LEVEL_BOUNDS = ["gte", "gt", "lt", "lte"];
const CLEAR_OPTIONS = ["limit", "reverse", "snapshot", "keyEncoding", "valueEncoding", "sync", "signal"];
/** Under this name a snapshot keeps that of the store, as a promise. */
const STATE = Symbol("state");

/** A store with the face of `abstract-level`, for what is built on that. */
export class KvorumLevel extends checking(AbstractLevel) {
  #name;
  /** @type {Store | null} */
  #store = null;

  constructor(name, options) {
    super(MANIFEST, options);
    this.#name = name;
  }

  async _open({ createIfMissing, errorIfExists, storage = "auto", durability, memtableBytes, wasm, worker }) {
    if (!createIfMissing || errorIfExists) throw invalid("`createIfMissing: false` and `errorIfExists: true` are not supported");
    this.#store = await Store.open({ name: this.#name, storage, durability, memtableBytes, wasm, worker });
  }
  async _close() {
    await this.#store.close();
  }
  async _get(key, { snapshot }) {
    return this.#read([key], snapshot, (reader, [key]) => reader.get(key));
  }
  async _getMany(keys, { snapshot }) {
    return this.#read(keys, snapshot, (reader, keys) => reader.getMany(keys));
  }
  async _has(key, { snapshot }) {
    return this.#read([key], snapshot, (reader, [key]) => reader.has(key));
  }
  async _hasMany(keys, { snapshot }) {
    return this.#read(keys, snapshot, (reader, keys) => Promise.all(keys.map((key) => reader.has(key))));
  }
  async _put(key, value, { ttlMs, sync }) {
    await this.#store.put(key, value, { ttlMs });
    if (sync) await this.#store.flush();
  }
  async _del(key, { sync }) {
    await this.#store.del(key);
    if (sync) await this.#store.flush();
  }
  async _batch(operations, { sync }) {
    await this.#store.batch(operations.map(({ type, key, value, ttlMs }) => (type === "put" ? { type, key, value, ttlMs } : { type, key })));
    if (sync) await this.#store.flush();
  }
  async _clear(options) {
    const { limit, reverse, snapshot } = options;
    const bounds = Object.fromEntries(Object.entries(boundsOf(options)).filter(([, key]) => key !== undefined));
    if (limit === -1 && snapshot == null) return this.#store.clear(bounds);
    const keys = (await this.#reader(snapshot)).keys({ ...bounds, reverse, ...(limit !== -1 && { limit }) });
    for (let some; (some = await keys.take(Infinity)).length > 0; ) await this.#store.batch(some.map((key) => ({ type: "del", key })));
  }
  _iterator(options) {
    return new Entries(this, options, this.#store);
  }
  _keys(options) {
    return new Keys(this, options, this.#store);
  }
  _values(options) {
    return new Values(this, options, this.#store);
  }
  _snapshot(options) {
    return new Snapshot(options, this.#store);
  }
  #read(keys, snapshot, read) {
    if (snapshot == null) return read(this.#store, keys);
    const copies = keys.map(copyOf);
    return snapshot[STATE].then((reader) => read(reader, copies));
  }
  #reader(snapshot) {
    return snapshot == null ? this.#store : snapshot[STATE];
  }
}

const Sublevel = checking(AbstractSublevel);

/** `abstract-level` encodes values and bounds itself. This makes its `json` and its `clear` refuse what those of a `Store` refuse. */
function checking(Base) {
  return class extends Base {
    async clear(options) {
      if (options !== undefined) checkClearOptions(options);
      return super.clear(options);
    }
    // The interface's test suite requires that keys and values share their encodings.
    keyEncoding(name) {
      return checked(super.keyEncoding(name));
    }
    valueEncoding(name) {
      return checked(super.valueEncoding(name));
    }
    _sublevel(name, options) {
      return new Sublevel(this, name, options);
    }
  };
}

/** `abstract-level` would take an `undefined` bound for the key "undefined", and pass over all else that it does not understand. */
function checkClearOptions(options) {
  if (typeof options !== "object" || options === null) throw invalid("the options of `clear` must be an object; `clear()` deletes all keys");
  checkClearing(options);
  // The interface lets plugins add options, so those are refused only where all keys would go.
  const isBounded = LEVEL_BOUNDS.some((name) => name in options);
  const unknown = Object.keys(options).find((name) => name === "prefix" || !(isBounded || CLEAR_OPTIONS.includes(name)));
  if (unknown !== undefined) throw invalid(`\`${unknown}\` is no bound of \`clear\`; there are ${LEVEL_BOUNDS.join(", ")}`);
  if ("limit" in options && !Number.isInteger(options.limit) && options.limit !== Infinity) {
    throw invalid(`\`limit\` is ${String(options.limit)}, so \`clear\` has deleted nothing: give a whole number, or leave \`limit\` out`);
  }
}

const checkedEncodings = new WeakMap();

function checked(encoding) {
  if (!checkedEncodings.has(encoding)) {
    const encode = (value) => {
      const encoded = encoding.encode(value);
      checkJson(value);
      return encoded;
    };
    const made = isPlainJson(encoding) ? Object.assign(Object.create(encoding), { encode }) : encoding;
    checkedEncodings.set(encoding, made).set(made, made);
  }
  return checkedEncodings.get(encoding);
}

/** A custom encoding of the same name may hold more than JSON does. */
function isPlainJson(encoding) {
  if (encoding.commonName !== "json") return false;
  const lossy = [new Map([[1, 2]]), new Set([1]), /a/, NaN];
  try {
    const encoded = encoding.encode(lossy);
    return (typeof encoded === "string" ? encoded : new TextDecoder().decode(encoded)) === JSON.stringify(lossy);
  } catch {
    return false;
  }
}

class Snapshot extends AbstractSnapshot {
  constructor(options, store) {
    super(options);
    this[STATE] = stateOf(store);
  }
  async _close() {
    await (await this[STATE]).close();
  }
}

const Entries = reading(AbstractIterator, "iterator");
const Keys = reading(AbstractKeyIterator, "keys");
const Values = reading(AbstractValueIterator, "values");

/** An iterator over what a method of the store's snapshots gives. It sees the store as it was when it was made. */
function reading(Base, method) {
  return class extends Base {
    #state;
    #isOwnState;
    #bounds;
    #isReverse;
    /** Where it goes on; `null` if it is outside of the bounds. */
    #rest;
    #entries = null;

    constructor(db, options, store) {
      super(db, options);
      this.#isOwnState = options.snapshot == null;
      this.#state = this.#isOwnState ? stateOf(store) : options.snapshot[STATE];
      this.#bounds = boundsOf(options);
      this.#isReverse = options.reverse;
      this.#rest = this.#bounds;
    }
    async _next() {
      return (await this._nextv(1))[0];
    }
    async _nextv(size) {
      const all = [];
      if (this.#rest === null) return all;
      const limit = Math.min(this.limit - this.count, 0xffff_ffff);
      this.#entries ??= (await this.#state)[method]({ ...this.#rest, reverse: this.#isReverse, limit });
      while (all.length < size) {
        const some = await this.#entries.take(size - all.length);
        if (some.length === 0) break;
        all.push(...some);
      }
      return all;
    }
    async _all() {
      return this._nextv(this.limit - this.count);
    }
    _seek(target) {
      this.#leave();
      const { gte, gt, lte, lt } = this.#bounds;
      const isBelow = (gte && compare(target, gte) < 0) || (gt && compare(target, gt) <= 0);
      const isAbove = (lte && compare(target, lte) > 0) || (lt && compare(target, lt) >= 0);
      if (isBelow || isAbove) this.#rest = null;
      else this.#rest = this.#isReverse ? { gte, gt, lte: copyOf(target) } : { gte: copyOf(target), lte, lt };
    }
    async _close() {
      this.#leave();
      if (this.#isOwnState) await (await this.#state).close();
    }
    #leave() {
      void this.#entries?.return();
      this.#entries = null;
    }
  };
}

/** The store as it is now. If there is none, whoever reads it is told. */
function stateOf(store) {
  const state = store.snapshot();
  state.catch(() => {});
  return state;
}

/** `gte` and `lte` count where the other bound is given too, as in all databases with this face. */
function boundsOf({ gte, gt, lte, lt }) {
  return { gte: copyOf(gte), gt: gte === undefined ? copyOf(gt) : undefined, lte: copyOf(lte), lt: lte === undefined ? copyOf(lt) : undefined };
}

/** For a key that is read after the call has returned, when the caller may have changed it. */
function copyOf(key) {
  return ArrayBuffer.isView(key) ? new Uint8Array(key) : key;
}
