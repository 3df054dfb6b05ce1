/** What a lesson does to a simulated cluster, and how the worker is told. */
import type { Ask, Fault, Note } from "../engine/protocol.ts";

/** What is done so many milliseconds after what was done before it; nothing, if time is only to pass. */
export interface Move {
  ms: number;
  /** See `Note`. */
  showMs?: number;
  /** Of the key that all is about, if it names none. */
  ask?: Pick<Ask, "verb" | "value" | "through" | "r" | "w" | "hasContext"> & { key?: string };
  /** A Redis command. All moves through one node share a connection. */
  call?: { through: number; words: readonly string[] };
  fault?: Fault;
}

/** `number` names its request, if it has one. */
export function noteOf({ ms, showMs, ask, call, fault }: Move, key: string, number: number): Note {
  const time = { showMs, afterUs: ms * 1_000 };
  if (ask !== undefined) return { ...time, act: { kind: "ask", ask: number, key, ...ask } };
  if (call === undefined) return { ...time, act: fault === undefined ? null : { kind: "fault", fault } };
  const words = call.words.map((word) => new TextEncoder().encode(word));
  // The console's connections have positive numbers.
  return { ...time, act: { kind: "call", id: 0, connection: -1 - call.through, through: call.through, words } };
}
