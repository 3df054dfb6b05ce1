/** The cluster of the first screen: a client writes one key after another, for as long as somebody looks. */
import type { CopyPicture } from "kvorum";
import { type EngineParts, browserParts } from "../engine/client.ts";
import { FIVE } from "./lessons/step.ts";
import { isPassing } from "./passing.ts";
import type { Fault, RequestModel, Scene } from "./scene.ts";
import { type Move, Simulated } from "./simulated.svelte.ts";

/** They lie all around the ring, and between the nodes, where their names have room. */
const KEYS = ["cart:1", "user:14", "user:99", "cart:8", "cart:47", "cart:5", "user:18", "cart:77"];
/** Writes that are listed. */
const WRITE_COUNT_MAX = 3;
/** A simulation remembers all that was done to it. After so many writes and faults a new one takes its place. */
const ACTION_COUNT_MAX = 300;
/** The last copy arrives in this time. */
const TRAVEL: Move = { ms: 200, showMs: 200 };
/** After a fault, nodes notice it and hand over their hints in this time. */
const SETTLE: Move = { ms: 3_000 };
/** The reader looks at the result. */
const REST: Move = { ms: 200, showMs: 1_500 };

/** A write that has ended, and where its copies were then. */
export interface Write {
  number: number;
  key: string;
  /** `retried`: the node that the client had asked died, so it asks another. */
  outcome: Exclude<RequestModel["outcome"], "running"> | "retried";
  owners: readonly number[];
  copies: readonly CopyPicture[];
  dead: readonly number[];
}

export class FirstScreen {
  readonly scene: Scene;
  /** The newest first. */
  writes = $state.raw<readonly Write[]>([]);
  isReady = $state(false);
  /** The reader has changed the cluster, and no write has ended since. */
  isSettling = $state(false);
  /** Nodes kept hints when the reader last changed the cluster. */
  hadHints = $state(false);
  readonly #world: Simulated;
  readonly #actionCountMax: number;
  readonly #owners: Record<string, readonly number[]> = {};
  /** The one that was written longest ago comes first. */
  #keys = KEYS;
  #number = 0;
  #actionCount = 0;
  #isPlaying = false;
  #isHurried = false;
  #isClosed = false;
  /** What the reader has done since the current write began. */
  #fault: Fault | null = null;

  constructor(parts: EngineParts = browserParts(), actionCountMax = ACTION_COUNT_MAX) {
    this.#world = new Simulated(parts, () => undefined);
    this.#actionCountMax = actionCountMax;
    const draft = { verb: "put", key: "", value: "", through: 0, r: null, w: null } as const;
    const page = { mode: "simulated", view: "cluster", draft, fieldTrouble: null, lesson: null, isLessonComing: false, lessonsDone: [], twin: null } as const;
    this.scene = Object.assign(this.#world.shown, page);
    void this.#run();
  }

  /** The copies of the latest write that running nodes have now. */
  get copies(): CopyPicture[] {
    const { keyPicture: key, requests } = this.scene;
    return key?.siblings.some(({ value }) => value === requests.at(-1)?.value) === true ? key.copies.filter(({ isCurrent }) => isCurrent) : [];
  }

  get dead(): number[] {
    return this.scene.picture?.nodes.flatMap(({ isRunning }, node) => (isRunning ? [] : [node])) ?? [];
  }

  setPlaying(isPlaying: boolean): void {
    this.#isPlaying = isPlaying;
    if (this.#isHurried || !this.isReady) return;
    if (isPlaying) this.#world.play();
    else this.#world.pause();
  }

  /** One write follows at once and at full speed, also while paused, so that the consequence is in sight. */
  poke(fault: Fault): void {
    this.#fault = fault;
    this.#actionCount += 1;
    this.isSettling = true;
    this.hadHints = this.scene.picture?.nodes.some(({ hints }) => hints > 0) === true;
    this.#world.fault(fault);
  }

  reset(): void {
    this.poke({ kind: "heal", one: null, other: null });
    for (const node of this.dead) this.poke({ kind: "restart", node });
  }

  close(): void {
    this.#isClosed = true;
    this.#world.close();
  }

  get #isOver(): boolean {
    return this.#isClosed || (this.scene.trouble !== null && !isPassing(this.scene.trouble));
  }

  async #run(): Promise<void> {
    await this.#begin();
    for (const key of KEYS) {
      this.#world.select(key, null);
      await this.#world.reproduction();
      this.#owners[key] = this.scene.picture?.owners[this.scene.keyPicture?.partition ?? 0] ?? [];
    }
    while (!this.#isOver && this.writes.length < WRITE_COUNT_MAX) await this.#write(true);
    this.isReady = !this.#isOver;
    // Only a short rest, so that the page moves soon.
    await this.#perform([TRAVEL], false);
    while (!this.#isOver) {
      const isRenewed = this.#actionCount >= this.#actionCountMax;
      if (isRenewed) await this.#begin();
      await this.#write(isRenewed || this.#fault !== null);
      if (this.#fault === null) await this.#perform([REST], false);
    }
  }

  /** Begins a simulation with the dead nodes and the cuts of the one before. */
  async #begin(): Promise<void> {
    this.#isHurried = true;
    // The worker answers in order, so the picture has the last fault after this.
    await this.#world.reproduction();
    const cuts = (this.scene.picture?.cuts ?? []).map(([from, to]): Fault => ({ kind: "cut", one: [from], other: [to] }));
    const faults = [...cuts, ...this.dead.map((node): Fault => ({ kind: "crash", node }))];
    this.#actionCount = 0;
    if (this.#isOver || !(await this.#world.begin({ ...FIVE, resolve: "lww" }, null, { isPlaying: false }))) return;
    for (const fault of faults) this.#world.fault(fault);
    if (faults.length > 0) await this.#perform([SETTLE], true);
  }

  async #write(isQuick: boolean): Promise<void> {
    const fault = this.#fault;
    this.#fault = null;
    if (fault !== null) await this.#perform([SETTLE], true);
    if (this.#fault !== null) return;
    const key = this.#nextKey(fault);
    const owners = this.#owners[key] ?? [];
    const through = [...owners, ...(this.scene.picture?.nodes.keys() ?? [])].find((node) => !this.dead.includes(node)) ?? 0;
    const number = ++this.#number;
    const value = String(number);
    const outcomeNow = (): RequestModel["outcome"] | undefined => this.scene.requests.findLast((request) => request.value === value)?.outcome;
    this.#actionCount += 1;
    this.#world.select(key, null);
    await this.#perform([{ ms: 0, ask: { verb: "put", key, value, through, r: null, w: null } }, TRAVEL], isQuick);
    // A fault has interrupted it: its copies are still under way.
    if (this.#fault !== null) await this.#perform([SETTLE], true);
    while (!this.#isOver && outcomeNow() === "running") await this.#perform([TRAVEL], isQuick);
    const outcome = outcomeNow();
    if (outcome === undefined || outcome === "running") return;
    const { copies, dead } = this;
    const isRetried = outcome !== "done" && this.#fault !== null && dead.includes(through);
    const write: Write = { number, key, outcome: isRetried ? "retried" : outcome, owners, copies, dead };
    this.writes = [write, ...this.writes].slice(0, WRITE_COUNT_MAX);
    this.isSettling = this.#fault !== null;
  }

  /** Prefers keys of the node that was just poked, and of dead nodes: other writes would show nothing of it. */
  #nextKey(fault: Fault | null): string {
    const [last] = this.writes;
    if (last?.outcome === "retried") return last.key;
    const nodes = fault !== null && "node" in fault ? [fault.node] : this.dead;
    const key = this.#keys.find((one) => this.#owners[one]?.some((node) => nodes.includes(node))) ?? this.#keys[0] ?? "";
    this.#keys = [...this.#keys.filter((one) => one !== key), key];
    return key;
  }

  /** Ends early at a poke. While paused it does not end, unless it is hurried. */
  #perform(moves: readonly Move[], isQuick: boolean): Promise<boolean> {
    const performed = this.#world.perform("", moves);
    this.#isHurried = isQuick || this.#fault !== null;
    if (this.#isHurried) this.#world.hurry();
    else if (!this.#isPlaying) this.#world.pause();
    return performed;
  }
}
