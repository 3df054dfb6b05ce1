import { flag, integer, keyBytes } from "./check.js";
import { invalid } from "./errors.js";

const LIMIT_MAX = 0xffff_ffff;
export const BOUNDS = ["gte", "gt", "lt", "lte", "prefix"];

/**
 * Bounds as the engine takes them: the first key, and the first key behind; `undefined` where there is none.
 * @param {Record<string, any>} given options that were checked for unknown names
 * @param {(key: unknown, name: string) => Uint8Array} toKey
 */
export function boundsOf(given, toKey = keyBytes) {
  for (const [one, other] of [["gte", "gt"], ["lte", "lt"]]) {
    if (given[one] !== undefined && given[other] !== undefined) throw invalid(`\`${one}\` and \`${other}\` exclude each other`);
  }
  const bound = (name) => (given[name] === undefined ? undefined : toKey(given[name], `\`${name}\``));
  const [gte, gt, lt, lte, prefix] = ["gte", "gt", "lt", "lte", "prefix"].map(bound);
  const range = { from: gte ?? (gt && successor(gt)) ?? new Uint8Array(), to: lt ?? (lte && successor(lte)) };
  return prefix === undefined ? range : within(range, prefix);
}

/**
 * Refuses the range of a `clear` that would delete more than it seems to say. A read may leave a bound open with `undefined`.
 * @param {Record<string, any>} options
 */
export function checkClearing(options) {
  const named = BOUNDS.filter((name) => name in options);
  const missing = named.find((name) => options[name] == null);
  if (missing !== undefined) {
    throw invalid(`\`${missing}\` is ${options[missing]}, so \`clear\` has deleted nothing: give a key, or leave \`${missing}\` out`);
  }
  const prototype = Object.getPrototypeOf(options);
  const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null;
  const own = Object.keys(options);
  if (named.some((name) => !own.includes(name)) || (!isPlain && named.length === 0)) {
    throw invalid("the range of `clear` must be a plain object that has its bounds itself; `clear()` deletes all keys");
  }
}

/** The part of a range whose keys begin with `prefix`. */
export function within({ from, to }, prefix) {
  const end = endOfPrefix(prefix);
  return {
    from: compare(prefix, from) > 0 ? prefix : from,
    to: end !== undefined && (to === undefined || compare(end, to) < 0) ? end : to,
  };
}

/** Which way an iterator goes, and how far at most. */
export function directionOf({ reverse = false, limit = LIMIT_MAX }) {
  return { reverse: flag(reverse, "reverse"), limit: integer(limit, "limit", 0, LIMIT_MAX) };
}

/** The least key above `key`. */
function successor(key) {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

/** The first key behind all that begin with `prefix`; none if it is all ones. */
function endOfPrefix(prefix) {
  const last = prefix.findLastIndex((byte) => byte !== 0xff);
  if (last === -1) return undefined;
  const end = prefix.slice(0, last + 1);
  end[last] += 1;
  return end;
}

export function compare(one, other) {
  const length = Math.min(one.length, other.length);
  for (let index = 0; index < length; index += 1) {
    if (one[index] !== other[index]) return one[index] - other[index];
  }
  return one.length - other.length;
}
