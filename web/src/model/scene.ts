/**
 * What the view draws and what it can ask for: the border between `model` (and `engine` behind it) and `view`.
 *
 * The view is a function of a `Scene`; it knows no protocol, no clock and no worker. Simulated and live clusters fill
 * the same scene; what a live one cannot say is `null` and then not drawn.
 */
import type { ClusterPicture, KeyPicture, NodePicture, Resolve, Verdict } from "kvorum";
import type { CallModel } from "./calls.ts";
import type { Console } from "./console/console.svelte.ts";
import type { LessonName } from "./lesson-names.ts";
import type { Caption } from "./lessons/captions.ts";
import type { Part, Slider } from "./lessons/step.ts";
import type { Status } from "../engine/pictures.ts";
import type { Rate } from "./request-rate.ts";
import type { Fault, LookedUp, Reason, Received, Running, Trouble, Verb } from "../engine/protocol.ts";

export type { CallModel, LessonName };
export type { Fault, Reason, Received, Running, Trouble, Verb };
export { SLOT_COUNT, SPEED_MAX, SPEED_MIN } from "../engine/limits.ts";

export type Mode = "simulated" | "live";

/** What becomes of concurrent writes. The owners of a strong key let none happen: they decide one value after another. */
export type Rule = Resolve | "strong";

/** How owners are chosen: by a walk clockwise from the key, or by a table that deals the partitions out. */
export type Placement = "ring" | "table";

/** One message under way, or one that was lost a moment ago. */
export interface Flight {
  id: number;
  from: number;
  to: number;
  glyph: "request" | "ack" | "answer" | "hint" | "probe";
  /** A message key of what it is, for its label and menu: "flight.write", "flight.readAnswer", … */
  label: string;
  sentUs: number;
  arrivesUs: number;
  /** The request that it belongs to, if that is one of `requests`. */
  request: number | null;
  fate: "arrives" | "lost" | "cut";
}

export interface Vote {
  node: number;
  hinted: boolean;
  atUs: number;
}

/** One leg of a request between its coordinator and a node, for the lanes of the request view. */
export interface Leg {
  node: number;
  role: "owner" | "fallback";
  /** The owner that a fallback stands in for. */
  standsFor: number | null;
  hedged: boolean;
  askedUs: number;
  /** When it reached the node; `null` while under way, or lost. */
  reachedUs: number | null;
  /** When its disk had it (writes). */
  syncedUs: number | null;
  answeredUs: number | null;
  answer: "ack" | "absent" | "cell" | "refused" | "lostToStamp" | null;
}

/** Under which the owners of a strong key vote. Its coordinator proposes; they take no ballot that is older than one they promised. */
export interface Ballot {
  /** Unix milliseconds by the coordinator's clock, when it began to ask for promises. */
  ms: number;
  /** 0: promises were asked for first; later ones go on with those. */
  step: number;
  /** When these promises were asked for; `null` if they were not, or nobody told. */
  askedUs: number | null;
}

export interface RequestModel {
  /** Counted from 1 over the run. */
  number: number;
  verb: Verb;
  key: string;
  value: string | null;
  /** The Redis command that it is part of. Its reply is in `Scene.calls`. */
  call?: Pick<CallModel, "words" | "database" | "startedUs">;
  /** The node that the client asked. */
  entry: number;
  /** The node that coordinates; another than `entry` when that owns nothing of the key's partition. */
  coordinator: number | null;
  partition: number;
  startedUs: number;
  /** When its coordinator had what it needs; the answer still has to reach the entry. */
  decidedUs: number | null;
  endedUs: number | null;
  outcome: "running" | "done" | "notDone" | "unknown";
  /** Code of a refusal, as the core names it; `null` if done. */
  why: string | null;
  needed: number;
  /** `null` if the owners did not vote on it. */
  ballot: Ballot | null;
  votes: Vote[];
  legs: Leg[];
  /** Owners that were not asked because they are Down. */
  skipped: number[];
  /** Siblings that a read found, or that were there after a write. */
  siblings: number;
  /** What the client of a read was given; `null` where only events are known, which carry no values. */
  received: Received | null;
}

export type TimelineMark =
  | { kind: "cut"; fromUs: number; toUs: number | null; one: number[]; other: number[] }
  | { kind: "slow"; fromUs: number; toUs: number | null; node: number; ms: number }
  | { kind: "loss"; fromUs: number; toUs: number | null; node: number }
  /** `wiped`: its disk is gone as well; `paused`: it stands still and goes on as it was. */
  | { kind: "crash"; how: "stopped" | "paused" | "wiped"; fromUs: number; toUs: number | null; node: number }
  | { kind: "request"; atUs: number; verb: Verb; number: number; siblings: boolean }
  | { kind: "suspected"; atUs: number; by: number; of: number }
  | { kind: "down"; atUs: number; of: number; reporters: number[] }
  | { kind: "up"; atUs: number; of: number };

export interface LiveFacts {
  address: string;
  /** `unreachable`: nobody there has ever spoken to this page; `lost`: somebody had. */
  status: "attaching" | "attached" | "lost" | "unreachable" | "refused";
  /** Since the last event; until the next try, while none is attached. */
  lastEventMs: number;
  retryInMs: number | null;
  eventsPerSecond: number;
  /** One of so many events is drawn. */
  sampledOneIn: number;
  /** Requests of clients a second, by the node that they asked; `null` where that is not known. */
  rates: (Rate | null)[];
  /** Members from which no recent picture has come. */
  silent: number[];
  /** The latest answer of `/status`; `null` if there is no recent one. */
  report: Status | null;
  /** It was created with `--mode redis`. */
  isOneRedis: boolean;
  /** The selected database is single, or the cluster has not said. */
  isSingle: boolean;
  /** None until it has said. */
  databases: readonly { id: number; mode: string }[];
  /** Commands a second in the partitions of the selected database that have any, the hottest first. */
  heat: readonly { partition: number; rate: number }[];
  /** Events in each second of the last minute, the latest last; fewer when it was not attached so long. */
  density: number[];
  lastDown: { node: number; reporters: number[]; atMs: number; apartMs: number; backAfterMs: number | null } | null;
  /** Unix milliseconds of now. */
  wallMs: number;
  /** Estimated from the copies of the members that answer. */
  keys: number;
}

/** What a lesson's closing sentence says: read from the cluster. Nodes are given as their places. */
export interface LessonResult {
  /** Which choice came true; `null` where nothing was to be predicted. */
  truth: number | null;
  facts: Readonly<Record<string, string | number | { nodes: readonly number[] }>>;
}

/** A step that is running, or has run. */
export interface LessonRun {
  /** The cluster at the question, and at each moment at which the step has looked since. */
  before: ClusterPicture;
  trail: readonly ClusterPicture[];
  /** The key and the node that is looked at, at the question. */
  keyBefore: KeyPicture | null;
  insideBefore: NodePicture | null;
  captions: readonly Caption[];
  /** Numbers of the requests that the step is about, including those still to come. */
  requests: readonly number[];
  /** The moves before the first of those are being played. */
  isInSetup: boolean;
}

export interface LessonScene {
  name: LessonName;
  /** Counted from 1; steps from 0. */
  number: number;
  step: number;
  steps: number;
  /** The step shows the inside of a node. */
  isAboutNode: boolean;
  /** The figures that the step needs. All else is hidden. */
  parts: readonly Part[];
  sliders: readonly Slider[];
  /** The reader has moved one of them, so the step's own words no longer fit. */
  isAdjusted: boolean;
  /** Where the keys of the step's survey were when their node last ran. */
  surveyed: LookedUp | null;
  /** `null` until the step is run. */
  run: LessonRun | null;
  /**
   * `poked`: the reader has changed the cluster in a figure; `playing`: they have all controls; `unexpected`: the cluster did not
   * do what the closing sentence says.
   */
  phase: "opening" | "asked" | "running" | "answered" | "poked" | "playing" | "unexpected";
  /** When the reader first changed the cluster in this step. */
  pokedUs: number | null;
  prediction: number | null;
  result: LessonResult | null;
}

/** What can be done to a lesson. */
export type LessonAct =
  | { kind: "open"; name: LessonName | null }
  | { kind: "predict"; choice: number }
  | { kind: "adjust"; name: Slider["name"]; value: number }
  | { kind: "poke"; fault: Fault }
  | { kind: "send"; verb: "put" | "get"; through: number }
  | { kind: "close" | "run" | "skip" | "next" | "back" | "again" | "explore" };

export interface Scene {
  mode: Mode;
  /** Before the first picture: draw the dial and hollow nodes. */
  isLoading: boolean;
  trouble: Trouble | null;
  /** Of one field of the composer. */
  fieldTrouble: { field: "key" | "value"; trouble: Trouble } | null;
  picture: ClusterPicture | null;
  selectedKey: string | null;
  /** That of the selected key. */
  selectedDatabase: number;
  keyPicture: KeyPicture | null;
  selectedNode: number | null;
  nodePicture: NodePicture | null;
  /** The request that is followed, and all of them, oldest first. */
  followed: number | null;
  requests: RequestModel[];
  /** Redis commands to a simulated cluster, oldest first. Each makes any number of requests. */
  calls: readonly CallModel[];
  flights: Flight[];
  marks: TimelineMark[];
  verdict: Verdict | null;
  nowUs: number;
  events: number;
  isPlaying: boolean;
  /** On its way to the end, to a link's moment or back, and how far; `null` if it only plays or stands. */
  running: Running | null;
  /** 0.1 to 100. */
  speed: number;
  seed: string;
  digest: string;
  live: LiveFacts | null;
  /** What the composer holds. */
  draft: { verb: Verb; key: string; value: string; through: number; w: number | null; r: number | null };
  view: "cluster" | "request";
  /** While a client waits for its answer, time goes so slowly that messages can be followed. */
  isSlowMotion: boolean;
  lesson: LessonScene | null;
  /** A lesson was asked for, and its code is on its way. */
  isLessonComing: boolean;
  /** A second cluster beside this one, with actions of its own. */
  twin: { readonly scene: Scene; readonly actions: Actions } | null;
  /** Those that were seen to their end. */
  lessonsDone: readonly LessonName[];
}

/** What the user can make happen. Names of nodes are their places in `picture.nodes`. */
export interface Actions {
  /** Sends what the composer holds; `false` if it was refused, which is said in its place. */
  send(): boolean;
  /** Loads the console of the simulated cluster. It is always the same one. */
  console(): Promise<Console>;
  setDraft(part: Partial<Scene["draft"]>): void;
  selectKey(key: string | null): void;
  /** Shows the heat of this database of a live cluster, and looks keys up in it. */
  selectDatabase(database: number): void;
  selectNode(node: number | null): void;
  follow(request: number | null): void;
  setView(view: Scene["view"]): void;
  crashOrRevive(node: number): void;
  /** Cuts one node off from all others, or ends its cuts. */
  cutOrHeal(node: number): void;
  cutHalves(one: number[], other: number[]): void;
  healAll(): void;
  slow(node: number, ms: number): void;
  loss(node: number, permille: number): void;
  /** Whatever else can be done to nodes and links. */
  fault(fault: Fault): void;
  /** One more, that joins. */
  addNode(): void;
  /** Puts many keys, so that there are tables to look at. */
  fill(): void;
  setKeyspace(part: { n?: number; r?: number; w?: number; resolve?: Rule; placement?: Placement }): boolean;
  /** A put whose context covers all siblings of the selected key; `false` if it was refused. */
  merge(value: string): boolean;
  play(): void;
  pause(): void;
  step(): void;
  /** To before the last event. The world is made again up to there, see `running`. */
  stepBack(): void;
  /** To the end of the script and its judgement. */
  runToEnd(): void;
  /** Another world: the run that the seed alone makes, faults and clients included, to its end. */
  runSeed(): void;
  /** Ends what is `running`, where it is. */
  halt(): void;
  setSpeed(speed: number): void;
  setSlowMotion(isOn: boolean): void;
  /** Shows a second cluster beside this one, or ends that. */
  compare(isOn: boolean): void;
  /** `open` without a name: the one that was open last, or the first. */
  lesson(act: LessonAct): void;
  startAgain(seed?: string): void;
  /** A run that comes with the page, to look at where there is no cluster. */
  openRecorded(): void;
  /** `shown`: it is in the address bar only; `none`: there is none. */
  copyLink(): Promise<"copied" | "shown" | "none">;
  setMode(mode: Mode, address?: string): void;
}
