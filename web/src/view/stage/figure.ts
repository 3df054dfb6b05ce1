/** What a figure asks of the ring, which then leaves out the playground's detail. */
import type { Flight } from "../../model/scene.ts";

/** The fill of a node's disc. `empty`: an owner without a copy. `ink`: a node that reports another, drawn as a square. */
export type Tone = "plain" | "empty" | "owner" | "hint" | "conflict" | "down" | "flight" | "ink" | "muted" | "fourth" | "fifth";

/** `circle`: the nodes stand on the ring. `table`: a dial has the first owner of each partition. */
export type DialKind = "none" | "circle" | "table";

export interface FigureDetail {
  /** By node. */
  readonly tones: readonly Tone[];
  /** Whether it shows where the selected key lies. */
  readonly hasKey: boolean;
  /** Whether arrows show who suspects this node. */
  showsSuspicion(node: number): boolean;
  showsFlight(flight: Flight): boolean;
}
