import { keyBytes, valueBytes } from "./check.js";
import { invalid } from "./errors.js";
import { checkJson } from "./json.js";

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * How keys and values are written and told. Bytes are told as they are; text is taken for its UTF-8 everywhere.
 * @type {Record<string, { encode: (value: unknown, name?: string) => unknown, decode: (bytes: Uint8Array) => unknown }>}
 */
const ENCODINGS = {
  bytes: { encode: (value) => value, decode: (bytes) => bytes },
  utf8: {
    encode(value) {
      if (typeof value !== "string") throw invalid(`with encoding "utf8" it must be text, not ${typeof value}`);
      return value;
    },
    decode: (bytes) => decoder.decode(bytes),
  },
  json: {
    encode(value, name) {
      let text;
      try {
        text = JSON.stringify(value);
      } catch (cause) {
        throw invalid(`JSON cannot have the value: ${cause?.message ?? cause}`);
      }
      if (text === undefined) throw invalid(`JSON has nothing for ${typeof value}`);
      checkJson(value, name);
      return text;
    },
    decode(bytes) {
      try {
        return JSON.parse(decoder.decode(bytes));
      } catch (cause) {
        throw invalid(`a value is no JSON, and was written with another encoding: read it with that (${cause?.message ?? cause})`);
      }
    },
  },
};

export const KEY_ENCODINGS = ["bytes", "utf8"];
export const VALUE_ENCODINGS = ["bytes", "utf8", "json"];

/** @param {string} encoding */
export function keysIn(encoding) {
  const { encode, decode } = ENCODINGS[encoding];
  return { encode: (key, name) => keyBytes(encode(key), name), decode };
}
/** @param {string} encoding */
export function valuesIn(encoding) {
  const { encode, decode } = ENCODINGS[encoding];
  return { encode: (value, name) => valueBytes(encode(value, name), name), decode };
}
