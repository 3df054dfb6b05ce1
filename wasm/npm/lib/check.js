import { invalid } from "./errors.js";

export const KEY_BYTES_MAX = 65_535;
export const VALUE_BYTES_MAX = 16 * 1024 * 1024;

/** Texts of up to so many characters share buffers: making one for each costs more than encoding it. */
const SHORT_TEXT_LENGTH = 128;
const SHARED_BYTES = 1024;

const encoder = new TextEncoder();
/** What is left of the present shared buffer. Each part is written once. */
let unused = new Uint8Array();

/** @param {string} text */
function encoded(text) {
  if (text.length > SHORT_TEXT_LENGTH) return encoder.encode(text);
  if (unused.length < 3 * text.length) unused = new Uint8Array(SHARED_BYTES);
  const { written } = encoder.encodeInto(text, unused);
  const bytes = unused.subarray(0, written);
  unused = unused.subarray(written);
  return bytes;
}

/** @param {unknown} value */
function kind(value) {
  if (value === null) return "null";
  return typeof value === "object" ? (value.constructor?.name ?? "an object") : typeof value;
}

/**
 * Whether it is a `Uint8Array`, also one of another realm (an iframe, jsdom, `node:vm`), for which `instanceof` fails.
 * @param {unknown} value
 * @returns {value is Uint8Array}
 */
function isBytes(value) {
  return ArrayBuffer.isView(value) && /** @type {Uint8Array} */ (value)[Symbol.toStringTag] === "Uint8Array";
}

/**
 * The bytes of a key or value, in an array that nobody else has: the caller may change its own as soon as the call returns.
 * @param {unknown} value
 * @param {string} name
 * @param {number} bytesMax
 * @returns {Uint8Array}
 */
function toBytes(value, name, bytesMax) {
  const isText = typeof value === "string";
  if (typeof value === "string") {
    // Half a surrogate pair has no UTF-8; replacing it would make one key of two.
    if (/\p{Surrogate}/u.test(value)) throw invalid(`${name} is text with half a surrogate pair in it`);
    value = encoded(value);
  }
  if (!isBytes(value)) throw invalid(`${name} must be a string or a Uint8Array, not ${kind(value)}`);
  if (value.length > bytesMax) {
    throw invalid(`${name} has ${value.length} bytes; at most ${bytesMax} are allowed`);
  }
  try {
    // Not `slice`, which makes no copy of a Buffer.
    return isText ? value : new Uint8Array(value);
  } catch (error) {
    throw error instanceof TypeError ? invalid(`${name} has a buffer that was transferred or has shrunk`) : error;
  }
}

/** @param {unknown} key */
export function keyBytes(key, name = "the key") {
  return toBytes(key, name, KEY_BYTES_MAX);
}
/** @param {unknown} value */
export function valueBytes(value, name = "the value") {
  return toBytes(value, name, VALUE_BYTES_MAX);
}

/**
 * A plain object whose names are all known: a misspelt option is told, not ignored.
 * @param {unknown} options
 * @param {string} name
 * @param {readonly string[]} known
 * @returns {Record<string, any>}
 */
export function optionsOf(options, name, known) {
  if (options === undefined) return {};
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw invalid(`${name} must be an object, not ${Array.isArray(options) ? "an array" : kind(options)}`);
  }
  const unknown = Object.keys(options).find((key) => !known.includes(key));
  if (unknown !== undefined) throw invalid(`\`${unknown}\` is none of ${name}; there are ${known.join(", ")}`);
  const { signal } = /** @type {Record<string, any>} */ (options);
  if (signal !== undefined && typeof signal?.throwIfAborted !== "function") throw invalid(`\`signal\` must be an AbortSignal, not ${kind(signal)}`);
  return options;
}

/**
 * @param {unknown} value
 * @param {string} name
 * @param {number} least
 * @param {number} most
 * @returns {number}
 */
export function integer(value, name, least, most) {
  if (typeof value !== "number" || !Number.isInteger(value) || value < least || value > most) {
    const found = typeof value === "number" ? String(value) : kind(value);
    throw invalid(`\`${name}\` must be a whole number from ${least} to ${most}, not ${found}`);
  }
  return value;
}

/**
 * @template {string} T
 * @param {unknown} value
 * @param {string} name
 * @param {readonly T[]} choices
 * @returns {T}
 */
export function choice(value, name, choices) {
  const found = choices.find((known) => known === value);
  if (found !== undefined) return found;
  throw invalid(`\`${name}\` must be ${choices.map((known) => `"${known}"`).join(" or ")}, not ${typeof value === "string" ? `"${value}"` : kind(value)}`);
}

/** @param {unknown} value @param {string} name */
export function flag(value, name) {
  if (typeof value !== "boolean") throw invalid(`\`${name}\` must be true or false, not ${kind(value)}`);
  return value;
}
