import { abortable } from "./reader.js";

/**
 * By engine and key: ends when the last update that was asked for has ended. Updates of one key take turns, or each of a
 * thousand would begin anew for each of the others.
 * @type {WeakMap<object, Map<string, Promise<void>>>}
 */
const turns = new WeakMap();

/**
 * @typedef {object} View
 * @property {Pick<import("./engine.js").Engine, "getMany" | "swap">} engine
 * @property {{ encode(value: unknown, name: string): Uint8Array, decode(bytes: Uint8Array): unknown }} values
 */

/**
 * Replaces a value by what `change` makes of it, and asks `change` again if somebody else has written in between.
 * @param {View} view
 * @param {Uint8Array} key
 * @param {(value: unknown) => unknown} change
 * @param {{ ttlMs?: number, signal?: AbortSignal }} options
 */
export function update({ engine, values }, key, change, { ttlMs, signal }) {
  return inTurn(engine, key, signal, async () => {
    let [found] = await abortable({ signal }, () => engine.getMany([key]));
    for (;;) {
      const old = found && values.decode(found.slice());
      const value = await abortable({ signal }, async () => change(old));
      signal?.throwIfAborted();
      const swapped = await engine.swap(
        value === undefined ? { type: "del", key } : { type: "put", key, value: values.encode(value, "the new value"), ttlMs },
        found,
      );
      if (swapped.isDone) return value;
      found = swapped.found;
    }
  });
}

/**
 * @template T
 * @param {object} engine
 * @param {Uint8Array} key
 * @param {AbortSignal | undefined} signal
 * @param {() => Promise<T>} body
 */
function inTurn(engine, key, signal, body) {
  const byKey = turns.get(engine) ?? new Map();
  turns.set(engine, byKey);
  const name = key.join();
  const before = byKey.get(name);
  const result = before === undefined ? body() : abortable({ signal }, () => before).then(body);
  const turn = Promise.allSettled([before, result]).then(() => void (byKey.get(name) === turn && byKey.delete(name)));
  byKey.set(name, turn);
  return result;
}
