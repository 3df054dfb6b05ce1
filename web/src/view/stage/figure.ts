/** What a figure asks of the ring, which then leaves out the playground's detail. */
import type { Flight } from "../../model/scene.ts";

/** The fill of a node's disc. `empty`: an owner without a copy. `ink`: a node that reports another, drawn as a square. */
export type Tone = "plain" | "empty" | "owner" | "hint" | "conflict" | "down" | "flight" | "ink";

export interface FigureDetail {
  /** By node. */
  readonly tones: readonly Tone[];
  /** Whether routes lead from the selected key to its nodes. */
  readonly hasKey: boolean;
  /** Whether each arc names its first owner, where there is room. */
  readonly hasLetters: boolean;
  /** Whether arrows show who suspects this node. */
  showsSuspicion(node: number): boolean;
  showsFlight(flight: Flight): boolean;
}
