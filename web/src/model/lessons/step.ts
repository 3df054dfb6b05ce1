/**
 * What a lesson is made of: steps, each with a question, a demonstration on the real core, and a look at what came of it.
 *
 * A step holds no answers. `look` reads them from the cluster; where that says something else, the closing sentence is not said.
 */
import type { ClusterPicture, KeyPicture, NodePicture } from "kvorum";
import type { LookedUp, WorldOptions } from "../../engine/protocol.ts";
import type { CallModel, LessonResult, RequestModel } from "../scene.ts";
import type { Move as Played } from "../simulated.svelte.ts";
import type { SmallFilter } from "./filter.ts";

export const KEY = "cart:42";
/** By their letters on the ring. */
export const [A, B, C, D, E, F] = [0, 1, 2, 3, 4, 5] as const;

/** A cluster as it was at the question and as it is now. */
export interface Seen {
  before: ClusterPicture;
  after: ClusterPicture;
  key: KeyPicture | null;
  /** The node that is looked at. */
  inside: NodePicture | null;
  /** That node at the question. */
  insideBefore: NodePicture | null;
  /** Of the keys that the step looks up, or surveys. */
  lookedUp: LookedUp | null;
  /** Those of the demonstration, in order. */
  requests: readonly RequestModel[];
  /** Its Redis commands, one for each move with a `call`. */
  calls: readonly CallModel[];
  /** Checkers that say a promise is broken. */
  violations: readonly string[];
  /** The cluster at each look of `watch`. */
  trail: readonly ClusterPicture[];
  /** When the demonstration began. */
  sinceUs: number;
  downs: readonly { atUs: number; of: number; reporters: readonly number[] }[];
}

export type Result = LessonResult;

/** A figure of a lesson. `view/lesson/Figures.svelte` draws them. */
export type Part =
  | { kind: "nodes" | "circle" | "tokens" | "probes" | "requests" | "times" | "overlap" | "versions" | "merge" | "verdict" | "queue" }
  | { kind: "engine" | "machine" | "flush" | "tables" | "tree" | "moved" | "modulo" | "partitions" | "shares" | "gossip" }
  | { kind: "filter"; filter: SmallFilter };

type PlainKind = Exclude<Part["kind"], "filter">;

export const show = (...kinds: PlainKind[]): Part[] => kinds.map((kind) => ({ kind }));

/** A number that the reader can set. */
export interface Slider {
  name: "tokens" | "n" | "r" | "w";
  value: number;
  /** Ascending. */
  stops: readonly number[];
}

export interface Step {
  parts: readonly Part[];
  /** Another cluster; without it the step goes on where the one before ended. */
  world?: { options: WorldOptions; script?: string };
  /** Played on that cluster before the question is asked, so that the picture shows what the question speaks of. */
  prelude?: readonly Move[];
  /** Whose inside is looked at. */
  node?: number;
  /** Whose way through that node is shown; without it, that of the key that all lessons are about. */
  key?: string;
  moves: readonly Move[];
  /** Too many requests to follow each of them. */
  isQuick?: boolean;
  /** After the moves, the cluster is looked at again and again, and time stops as soon as `until` holds. */
  watch?: { every: Move; countMax: number; until(picture: ClusterPicture): boolean };
  /** After the moves, that node is asked how it would read these. The first that fools a filter is selected. */
  lookUp?: { node: number; keys: string[] };
  /** The figure shows where the step's node keeps each of these keys. They are looked up again and again while it runs. */
  survey?: readonly string[];
  /** Of the choices, the one that the closing sentence speaks of: if another comes true, it is not said. */
  says?: number;
  /** The run goes on to the end of its script and its judgement. */
  isJudged?: boolean;
  /** Once the step has run, the reader can move these. A step that has them has its own `world`. */
  sliders?: readonly Slider[];
  /** The same step with another number. */
  adjusted?(name: Slider["name"], value: number): Step;
  look(seen: Seen): Result | null;
}

export interface Move extends Played {
  /** A request that only prepares the step: it has a caption, and is not listed. */
  isSetup?: boolean;
}

export type Lesson = readonly Step[];

// --- moves ---

export const put = (ms: number, through: number, value: string, w: number | null = null): Move => ({ ms, ask: { verb: "put", value, through, r: null, w } });
/** A put with the context of the read before it. */
export const merge = (ms: number, through: number, value: string): Move => ({ ms, ask: { verb: "put", value, through, r: null, w: null, hasContext: true } });
export const get = (ms: number, through: number, r: number | null = null): Move => ({ ms, ask: { verb: "get", value: "", through, r, w: null } });
export const call = (ms: number, through: number, words: readonly string[]): Move => ({ ms, call: { through, words } });
export const setup = (move: Move): Move => ({ ...move, isSetup: true });
export const wait = (ms: number): Move => ({ ms });
export const crash = (ms: number, node: number, power = false): Move => ({ ms, fault: { kind: "crash", node, power } });
export const wipe = (ms: number, node: number): Move => ({ ms, fault: { kind: "wipe", node } });
export const start = (ms: number, node: number): Move => ({ ms, fault: { kind: "restart", node } });
export const drain = (ms: number, node: number): Move => ({ ms, fault: { kind: "drain", node } });
export const slow = (ms: number, node: number, by: number): Move => ({ ms, fault: { kind: "slow", node, ms: by } });
export const cut = (ms: number, one: number[], other: number[]): Move => ({ ms, fault: { kind: "cut", one, other } });
export const heal = (ms: number): Move => ({ ms, fault: { kind: "heal", one: null, other: null } });

// --- what is read ---

/** The textbook's ring. The owners of `KEY` are a, b and c, and its fallback is d. */
const RING = { seed: "7", nodes: 5, n: 3, placement: "ring", tokens: 1 } as const;
export const FIVE: WorldOptions = { ...RING, r: 2, w: 2, resolve: "siblings" };
export const STRONG: WorldOptions = { ...RING, mode: "strong" };

export const isDone = (request: RequestModel | undefined): request is RequestModel => request?.outcome === "done";

/** What the client of a read received, if it is one value. */
export function valueOf(request: RequestModel | undefined): string | null {
  const values = isDone(request) ? request.received?.values : undefined;
  return values?.length === 1 ? (values[0] ?? null) : null;
}

/** How long its client waited. */
export const msOf = (request: RequestModel): number => ((request.endedUs ?? request.startedUs) - request.startedUs) / 1_000;

/** The nodes whose answers made up its quorum. */
export const quorumOf = ({ votes, needed }: RequestModel): number[] => votes.slice(0, needed).map(({ node }) => node);

/** The nodes that have a link to this one, and do not suspect it. */
export function reachersOf({ nodes, cuts, suspicions }: ClusterPicture, target: number): number[] {
  const isApart = (node: number): boolean => cuts.some(([from, to]) => from === node && to === target) || suspicions.some(({ by, of }) => by === node && of === target);
  return nodes[target]?.isRunning === true ? nodes.flatMap(({ isRunning }, node) => (node !== target && isRunning && !isApart(node) ? [node] : [])) : [];
}
