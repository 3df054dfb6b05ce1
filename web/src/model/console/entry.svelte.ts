/** One item of the console's transcript: a command with its reply, a message that came unasked, or a note. */
import type { CallResult } from "../../engine/reply.ts";
import type { Printed } from "./print.ts";

/** Older entries are dropped. */
export const ENTRY_COUNT_MAX = 200;

export interface Prompt {
  node: number;
  database: number;
  isInMulti: boolean;
}

/** Each has a sentence in the view. */
export type Note =
  | NonNullable<CallResult["cause"]>
  | "notSent"
  | "cancelled"
  | "noHelp"
  | "needsStrong"
  | "needsTag"
  | "lostMulti"
  | "lostWatch"
  | "lostLogin"
  | "lostSubscription";

export class Entry {
  state = $state<CallResult["outcome"] | "running">("done");
  reply = $state.raw<Printed | null>(null);
  isError = $state(false);
  /** What the second cluster of *Side by side* replied, if that differs. */
  otherReply = $state.raw<Printed | null>(null);
  note = $state<Note | null>(null);
  readonly command: { prompt: Prompt; line: string } | null;

  constructor(command: Entry["command"]) {
    this.command = command;
  }
}
