/** Finds what `JSON.stringify` has dropped from a value without an error. */
import { invalid } from "./errors.js";

const BLOB = 'store `new Uint8Array(await blob.arrayBuffer())` with encoding "bytes"';
const BUFFER = 'store `new Uint8Array(buffer)` with encoding "bytes"';

/** The content of these is in no property. They are known by their tags, which objects of other frames have too. */
const ADVICE = new Map([
  ["Blob", BLOB],
  ["File", BLOB],
  ["ArrayBuffer", BUFFER],
  ["SharedArrayBuffer", BUFFER],
  ["Map", "store `[...map]` or `Object.fromEntries(map)`"],
  ["Set", "store `[...set]`"],
  ["Promise", "store what `await` gives"],
  ["RegExp", "store its `source` and `flags`"],
  ["Error", "store its `message`"],
]);
/** Of these, JSON has all that they hold, even if they have no properties. */
const WHOLE = /^(Object|Arguments|Module|Boolean|Number|String|\w+\d\w*Array)$/;

/**
 * Refuses a value that its JSON does not hold in full. Call it after `JSON.stringify`, which refuses cycles. This second pass
 * is several times faster than a replacer, which turns off the engine's fast path.
 * @param {unknown} value
 */
export function checkJson(value, name = "the value") {
  /** @type {any[]} */
  const open = [];
  visit(value, undefined, name, open);
  while (open.length > 0) {
    const holder = open.pop();
    if (Array.isArray(holder)) {
      for (let index = 0; index < holder.length; index += 1) {
        if (!isScalar(holder[index])) visit(holder[index], index, name, open);
      }
    } else if (!ArrayBuffer.isView(holder) || tagOf(holder).startsWith("Float")) {
      for (const key in holder) {
        const part = holder[key];
        if (!isScalar(part) && Object.hasOwn(holder, key)) visit(part, key, name, open);
      }
    }
  }
}

/** @param {unknown} value */
function isScalar(value) {
  return typeof value === "string" || typeof value === "boolean" || Number.isFinite(value);
}

/**
 * Refuses one part of a value, or adds it to `open` if it has parts of its own.
 * @param {any} given
 * @param {string | number | undefined} key
 * @param {string} name
 * @param {any[]} open
 */
function visit(given, key, name, open) {
  const part = typeof given === "object" && typeof given?.toJSON === "function" ? converted(given, key) : given;
  const loss = lossOf(part);
  if (loss !== undefined) throw invalid(`${key === undefined ? name : `\`${key}\` in ${name}`} is ${loss}`);
  if (typeof part === "object" && part !== null) open.push(part);
}

/**
 * What has to be checked of an object that has `toJSON`. That is nothing of a valid date or a `Buffer`, so those are not converted twice.
 * @param {any} object
 * @param {string | number} key
 */
function converted(object, key = "") {
  if (tagOf(object) === "Date") return Number.isNaN(object.getTime()) ? object : null;
  return tagOf(object) === "Uint8Array" ? null : object.toJSON(String(key));
}

/**
 * Says what a value is and what to do, if JSON loses it. Its properties are not looked at.
 * @param {unknown} value
 */
function lossOf(value) {
  if (typeof value === "number") {
    return Number.isFinite(value) ? undefined : `${value}, which JSON turns into null: store it as text, or null`;
  }
  if (typeof value === "symbol") return "a symbol, which JSON leaves out: store its `description`";
  if (typeof value !== "object" || value === null) return undefined;
  if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) return undefined;
  const type = tagOf(value);
  if (type === "Number") return lossOf(Number(value));
  if (type === "Date") return "an invalid Date, which JSON turns into null: store a valid one, or null";
  if (!ADVICE.has(type) && (WHOLE.test(type) || Object.keys(value).length > 0)) return undefined;
  const advice = ADVICE.get(type) ?? "store its content in an array or a plain object";
  return `of type ${type}, whose content JSON cannot hold: ${advice}`;
}

/** @param {object} object */
function tagOf(object) {
  return Object.prototype.toString.call(object).slice("[object ".length, -1);
}
