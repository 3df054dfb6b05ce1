/** The one class of errors of this package: `code` says what the caller can do, `message` what happened. */
export class KvorumError extends Error {
  /**
   * @param {import("../index.js").KvorumErrorCode} code
   * @param {string} message
   * @param {{ retryable?: boolean, refusal?: string | null, script?: import("../index.js").ScriptFault | null, cause?: unknown }} [more]
   */
  constructor(code, message, more = {}) {
    super(message, "cause" in more ? { cause: more.cause } : undefined);
    this.name = "KvorumError";
    this.code = code;
    this.retryable = more.retryable ?? false;
    this.refusal = more.refusal ?? null;
    this.script = more.script ?? null;
  }
}

/** The files of an open store are gone. */
export function removed() {
  const message = "the store's files were removed while it was open, so its data is gone: open it again to begin with an empty one";
  return new KvorumError("STORAGE_REMOVED", message);
}

/** @param {string} message */
export function invalid(message) {
  return new KvorumError("INVALID_ARGUMENT", message);
}
