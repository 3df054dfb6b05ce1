/** What file functions tell the module instead of throwing: numbers below 0, as `wasm/src/files.rs` reads them. */
const NOT_FOUND = -1;
const EXISTS = -2;
export const NO_SPACE = -3;
export const TOO_MANY_OPEN = -4;
const NO_MEMORY = -5;
/** Anything else: the operating system's code is taken off. */
const SYSTEM = -100;

/** By the codes of Node and the names of a browser's exceptions. */
const KNOWN = new Map([
  ["ENOENT", NOT_FOUND],
  ["NotFoundError", NOT_FOUND],
  ["EEXIST", EXISTS],
  ["ENOSPC", NO_SPACE],
  ["EDQUOT", NO_SPACE],
  ["QuotaExceededError", NO_SPACE],
  ["EMFILE", TOO_MANY_OPEN],
  ["ENFILE", TOO_MANY_OPEN],
  ["ENOMEM", NO_MEMORY],
]);

/**
 * Calls a file function for the module, which nothing that is thrown may cross.
 * @template T
 * @param {() => T} body
 * @returns {T | number}
 */
export function told(body) {
  try {
    return body();
  } catch (error) {
    return failureOf(error);
  }
}

/**
 * @param {unknown} error
 * @returns {number}
 */
export function failureOf(error) {
  const { code, name, errno } = /** @type {any} */ (error ?? {});
  return KNOWN.get(code) ?? KNOWN.get(name) ?? SYSTEM - (Number.isInteger(errno) ? Math.abs(errno) : 0);
}
