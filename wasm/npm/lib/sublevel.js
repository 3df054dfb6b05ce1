import { choice, integer, optionsOf } from "./check.js";
import { changesIn } from "./changes.js";
import { invalid } from "./errors.js";
import { BOUNDS, checkClearing } from "./range.js";
import { Reader, VIEW, abortable, below, boundsIn, keyOf } from "./reader.js";
import { update } from "./update.js";

const BATCH_BYTES_MAX = 256 * 1024 * 1024;
/** Ten thousand years. */
const TTL_MS_MAX = 10_000 * 365 * 86_400_000;

/** A part of a store, or all of it: reads, writes, and the changes that come. */
export class Sublevel extends Reader {
  async put(key, value, options) {
    const { ttlMs, signal } = optionsOf(options, "the options of `put`", ["ttlMs", "signal"]);
    await write(this[VIEW], [{ type: "put", ...pair(this[VIEW], key, value, ttlMs) }], signal);
  }
  async del(key, options) {
    const { signal } = optionsOf(options, "the options of `del`", ["signal"]);
    await write(this[VIEW], [{ type: "del", key: keyOf(this[VIEW], key) }], signal);
  }
  async update(key, change, options) {
    const { ttlMs, signal } = optionsOf(options, "the options of `update`", ["ttlMs", "signal"]);
    if (typeof change !== "function") throw invalid("`update` needs a function that makes the new value from the old one");
    if (ttlMs !== undefined) integer(ttlMs, "ttlMs", 1, TTL_MS_MAX);
    return update(this[VIEW], keyOf(this[VIEW], key), change, { ttlMs, signal });
  }
  async putMany(entries, options) {
    const { ttlMs, signal } = optionsOf(options, "the options of `putMany`", ["ttlMs", "signal"]);
    if (typeof entries?.[Symbol.iterator] !== "function" || typeof entries === "string") throw invalid("`entries` must be a list of [key, value]");
    const puts = Array.from(entries, (entry, index) => {
      if (!Array.isArray(entry) || entry.length !== 2) throw invalid(`entry ${index} must be [key, value]`);
      return { type: "put", ...pair(this[VIEW], entry[0], entry[1], ttlMs, ` of entry ${index}`) };
    });
    await write(this[VIEW], puts, signal);
  }
  async batch(operations, options) {
    const { signal } = optionsOf(options, "the options of `batch`", ["signal"]);
    if (!Array.isArray(operations)) throw invalid("`operations` must be an array of puts and dels");
    // All is checked before anything is handed over: a bad operation leaves the others undone.
    await write(this[VIEW], Array.from(operations, (operation, index) => checkedOperation(this[VIEW], operation, index)), signal);
  }
  async clear(options) {
    const { signal, ...given } = optionsOf(options, "the options of `clear`", [...BOUNDS, "signal"]);
    checkClearing(options ?? {});
    await write(this[VIEW], [{ type: "clear", ...boundsIn(this[VIEW], given) }], signal);
  }
  watch(options) {
    const { signal, ...given } = optionsOf(options, "the options of `watch`", [...BOUNDS, "signal"]);
    return changesIn(this[VIEW], boundsIn(this[VIEW], given), signal);
  }
  async snapshot(options) {
    const snapshot = await abortable(options, () => this[VIEW].engine.snapshot());
    return new Snapshot({ ...this[VIEW], snapshot });
  }
  sublevel(name, options) {
    return new Sublevel(below(this[VIEW], name, options));
  }
}

/** The store as it was. */
export class Snapshot extends Reader {
  #isClosed = false;

  async close() {
    const { engine, snapshot } = this[VIEW];
    if (!this.#isClosed) engine.release(snapshot);
    this.#isClosed = true;
  }
  async [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]() {
    await this.close();
  }
}

async function write({ engine }, operations, signal) {
  signal?.throwIfAborted(); // Later it is too late: what has begun is done.
  const bytes = operations.reduce((sum, { key, value }) => sum + (key?.length ?? 0) + (value?.length ?? 0), 0);
  if (bytes > BATCH_BYTES_MAX) throw invalid(`the batch has ${bytes} bytes; at most ${BATCH_BYTES_MAX} are allowed`);
  await engine.write(operations);
}

function pair(view, key, value, ttlMs, where = "") {
  if (ttlMs !== undefined) integer(ttlMs, "ttlMs", 1, TTL_MS_MAX);
  return { key: keyOf(view, key, `the key${where}`), value: view.values.encode(value, `the value${where}`), ttlMs };
}

function checkedOperation(view, operation, index) {
  const name = `operation ${index}`;
  const { type, key, value, ttlMs } = optionsOf(operation ?? null, name, ["type", "key", "value", "ttlMs"]);
  switch (choice(type, `type of ${name}`, ["put", "del"])) {
    case "put":
      return { type, ...pair(view, key, value, ttlMs, ` of ${name}`) };
    case "del":
      if (value !== undefined) throw invalid(`${name} deletes and has a value`);
      return { type, key: keyOf(view, key, `the key of ${name}`) };
  }
}
