/** The words of a Redis command, and its reply in RESP2. */
import { valueBytes } from "./check.js";
import { KvorumError, invalid } from "./errors.js";

/** @typedef {import("../index.js").BytesReply} BytesReply */

/** The server's limits. */
const WORD_COUNT_MAX = 2 ** 20;
const COMMAND_BYTES_MAX = 64 * 2 ** 20;
const RETRYABLE = ["TRYAGAIN", "CLUSTERDOWN", "NOQUORUM"];
const CR = 13;
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * @param {unknown} words
 * @returns {Uint8Array[]}
 */
export function wordsOf(words) {
  if (!Array.isArray(words) || words.length === 0) throw invalid("a command is an array of its name and its arguments");
  if (words.length > WORD_COUNT_MAX) throw invalid(`a command has at most ${WORD_COUNT_MAX} words`);
  let total = 0;
  return Array.from(words, (word, at) => {
    const bytes = at === 0 ? valueBytes(word, "the command's name") : valueBytes(numberAsText(word), `argument ${at}`);
    total += bytes.length;
    if (total > COMMAND_BYTES_MAX) throw invalid("a command has at most 64 MiB");
    return bytes;
  });
}

/**
 * @param {unknown} word
 * @returns {unknown}
 */
function numberAsText(word) {
  if (Number.isNaN(word)) throw invalid("an argument is NaN");
  return typeof word === "number" || typeof word === "bigint" ? String(word).replace("Infinity", "inf") : word;
}

/**
 * Decodes one whole reply. An error is returned, not thrown.
 * @param {Uint8Array} bytes
 * @param {boolean} asText whether bulk strings are decoded as UTF-8
 * @returns {BytesReply}
 */
export function replyOf(bytes, asText) {
  let at = 0;
  /** @returns {BytesReply} */
  function next() {
    const end = bytes.indexOf(CR, at);
    const line = decoder.decode(bytes.subarray(at, end));
    const [type, text] = [line[0], line.slice(1)];
    at = end + 2;
    if (type === "+") return text;
    if (type === "-") return errorOf(text);
    const number = Number(text);
    if (type === ":") return Number.isSafeInteger(number) ? number : BigInt(text);
    if (number < 0) return null;
    if (type === "*") return Array.from({ length: number }, next);
    const bulk = bytes.subarray(at, at + number);
    at += number + 2;
    return asText ? decoder.decode(bulk) : bulk.slice();
  }
  return next();
}

/**
 * @param {string} line
 * @returns {KvorumError}
 */
function errorOf(line) {
  const [refusal = ""] = line.split(" ", 1);
  return new KvorumError(refusal === "INDOUBT" ? "IN_DOUBT" : "NOT_DONE", line, { refusal, retryable: RETRYABLE.includes(refusal) });
}
