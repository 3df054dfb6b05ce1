/** Redis replies and connections, in one form for simulated and live clusters. */

/** `omitted` counts the bytes or items at the end that were not kept. */
export type Reply =
  | { kind: "nil" }
  | { kind: "bulk" | "verbatim"; bytes: Uint8Array; omitted?: number }
  | { kind: "status" | "error" | "integer" | "double" | "boolean"; text: string }
  /** A map has its keys and values in turn. */
  | { kind: "array" | "set" | "map" | "push"; items: Reply[]; omitted?: number };

/** How a command ended. */
export interface CallResult {
  outcome: "done" | "notDone" | "unknown";
  /** `null`: none came. */
  reply: Reply | null;
  /** Why no reply came. */
  cause?: "unreachable" | "handshake" | "noUsers";
  /** The result in a second cluster that got the same command. */
  other?: Promise<CallResult>;
}

/** A Redis connection. It runs one command at a time, and never connects again. */
export interface Connection {
  readonly isClosed: boolean;
  call(words: readonly Uint8Array[]): Promise<CallResult>;
  /** Also ends the call that waits. */
  close(): void;
}

export interface ConnectionEvents {
  /** A reply that no call waits for, such as a published message. */
  onPush(reply: Reply): void;
  onClose(): void;
}

export const NOT_SENT: CallResult = { outcome: "notDone", reply: null };
export const NO_REPLY: CallResult = { outcome: "unknown", reply: null };

/** Whether the command with this name, in capitals, can wait for another client's write. */
export function canBlock(name: string): boolean {
  return /^(B[LRZ]|XREAD)/.test(name);
}
