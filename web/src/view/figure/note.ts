/** What a figure says about one node. */
import type { Tone } from "../stage/figure.ts";

export interface Note {
  /** Stands behind the node's name: "owner", "hint for b". */
  readonly role: string;
  /** What it holds, or what happened to it. */
  readonly body: string;
  readonly tone: Tone;
}
