/** The reply to a Redis command, in one form for simulated and live clusters. It is plain data, so a worker can post it. */

export type Reply =
  | { kind: "nil" }
  | { kind: "bulk" | "verbatim"; bytes: Uint8Array }
  | { kind: "status" | "error" | "integer" | "double" | "boolean"; text: string }
  /** A map has its keys and values in turn. */
  | { kind: "array" | "set" | "map" | "push"; items: Reply[] };

/** How a command ended. */
export interface CallResult {
  outcome: "done" | "notDone" | "unknown";
  /** `null`: none came. */
  reply: Reply | null;
}

export const NOT_SENT: CallResult = { outcome: "notDone", reply: null };
export const NO_REPLY: CallResult = { outcome: "unknown", reply: null };

/** Whether the command with this name, in capitals, can wait for another client's write. */
export function canBlock(name: string): boolean {
  return /^(B[LRZ]|XREAD)/.test(name);
}
