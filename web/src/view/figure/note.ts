/** What a figure says about one node. */
import type { Tone } from "../stage/figure.ts";

export interface Note {
  /** What the node is for the key: "owner", "hint for b". */
  readonly role: string;
  /** What it holds, or what happened to it. */
  readonly body: string;
  readonly tone: Tone;
}
