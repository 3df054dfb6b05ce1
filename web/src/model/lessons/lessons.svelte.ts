/**
 * Plays lessons on the simulated cluster of the page.
 *
 * Whoever asks for all controls, or does something to the cluster, is playing. Then the lesson waits, and leads back to the moment
 * of its question, which is made again as any link's is.
 */
import type { Goal, LookedUp, Reproduction } from "../../engine/protocol.ts";
import type { Link } from "../link.ts";
import { LESSON_NAMES, type LessonName } from "../lesson-names.ts";
import type { Actions, LessonRun, LessonScene, Scene } from "../scene.ts";
import type { Beginning } from "../simulated.svelte.ts";
import { clockwise, copies, quorum, ring, server } from "./beginning.ts";
import { captionsOf, paced } from "./captions.ts";
import { bloom } from "./storage.ts";
import { strong } from "./strong.ts";
import { cap, conflict, consistency, failure, gossip, hint, power, promise, repair } from "./trouble.ts";
import { KEY, type Lesson, type Move, type Seen, type Step } from "./step.ts";

const LESSONS: Readonly<Record<LessonName, Lesson>> = {
  server, ring, clockwise, copies, quorum, consistency, cap, strong, conflict, failure, gossip, hint, repair, power, bloom, promise,
};

/** By then nodes have met, and clocks are asked less often. */
const FORMED_US = 2_000_000;

/** The cluster on which lessons are played. */
export interface World {
  readonly shown: Pick<Scene, "picture" | "keyPicture" | "nodePicture" | "requests" | "calls" | "marks" | "verdict" | "events" | "nowUs" | "digest" | "isPlaying">;
  begin(world: Link["world"], link: Link | null, how: Beginning): Promise<boolean>;
  perform(key: string, moves: readonly Move[], isQuick?: boolean): Promise<boolean>;
  lookUp(node: number, keys: string[]): Promise<LookedUp | null>;
  run(goal: Goal): Promise<boolean>;
  reproduction(): Promise<Reproduction | null>;
  select(key: string | null, node: number | null): void;
  play(): void;
}

export class Lessons {
  shown = $state.raw<LessonScene | null>(null);
  readonly #world: World;
  /** Lets the page remember which lesson is open, and which are done. */
  readonly #onChange: (open: LessonName | null, done: LessonName | null) => void;
  readonly #setDraft: Actions["setDraft"];
  #name: LessonName = "server";
  #step = 0;
  /** Where each step begins, as soon as that is known. */
  #starts: (Reproduction | undefined)[] = [];
  /** Counts what was asked for: what was begun for something earlier is dropped. */
  #turn = 0;
  /** The reader has all controls and has done nothing yet: time stands still until they do. */
  #isExploring = false;

  constructor(world: World, onChange: (open: LessonName | null, done: LessonName | null) => void, setDraft: Actions["setDraft"]) {
    this.#world = world;
    this.#onChange = onChange;
    this.#setDraft = setDraft;
  }

  async open(name: LessonName): Promise<void> {
    this.#name = name;
    this.#starts = [];
    this.#onChange(name, null);
    await this.#pose(0);
  }

  close(): void {
    this.#turn += 1;
    if (this.shown !== null && this.shown.phase !== "playing") this.#setDraft(draftOf([]));
    this.shown = null;
    this.#onChange(null, null);
  }

  predict(choice: number): void {
    if (this.shown?.phase === "asked") this.shown = { ...this.shown, prediction: choice };
  }

  /** What the question asked about happens, on the core. */
  async run(): Promise<void> {
    const step = this.#current();
    if (this.shown?.phase !== "asked" || step === undefined) return;
    const { prediction } = this.shown;
    const turn = ++this.#turn;
    // Whoever let time pass has left the moment of the question.
    if (this.#world.shown.events !== this.#starts[this.#step]?.events && !(await this.#goTo(this.#step, turn))) return;
    const { picture: before, requests, nowUs: sinceUs } = this.#world.shown;
    if (before === null) return;
    const lastBefore = requests.at(-1)?.number ?? 0;
    const numbers = step.moves.filter(({ ask }) => ask !== undefined).flatMap(({ isSetup }, index) => (isSetup === true ? [] : [lastBefore + 1 + index]));
    const begun = { before, trail: [], captions: captionsOf(step.moves, sinceUs), requests: numbers };
    this.#show("running", prediction, begun);
    const isPlayed = await this.#world.perform(KEY, step.isQuick === true ? step.moves : paced(step.moves), step.isQuick);
    const run = isPlayed ? await this.#watch(step, begun, turn) : null;
    if (turn !== this.#turn) return;
    const isWhole = run !== null && (step.isJudged !== true || (await this.#judge()));
    const lookedUp = isWhole ? await this.#lookUp(step, turn) : null;
    if (turn !== this.#turn) return;
    if (!isWhole) return this.#show("playing", prediction);
    const result = step.look(this.#seen(run, lastBefore, sinceUs, lookedUp));
    const isExpected = result !== null && result.truth === (step.says ?? null);
    this.#show(isExpected ? "answered" : "unexpected", prediction, run, result);
    if (!isExpected) return;
    const next = this.#lesson[this.#step + 1];
    if (next === undefined) this.#onChange(this.#name, this.#name);
    else if (next.world === undefined) this.#starts[this.#step + 1] = (await this.#world.reproduction()) ?? undefined;
  }

  /** The next step, or the next lesson. */
  async next(): Promise<void> {
    if (this.#step + 1 < this.#lesson.length) return this.#pose(this.#step + 1);
    const name = LESSON_NAMES[LESSON_NAMES.indexOf(this.#name) + 1];
    if (name !== undefined) return this.open(name);
  }

  /** The step before, or the lesson before. */
  async back(): Promise<void> {
    if (this.#step > 0) return this.#pose(this.#step - 1);
    const name = LESSON_NAMES[LESSON_NAMES.indexOf(this.#name) - 1];
    if (name !== undefined) return this.open(name);
  }

  /** To the question, as it was when it was asked. */
  again(): Promise<void> {
    return this.#pose(this.#step);
  }

  /** The reader wants all controls, on the cluster as it is. */
  explore(): void {
    this.touch(false);
    this.#isExploring = true;
  }

  /** Somebody did something to the cluster: from here on it is theirs. `goesOn`: they want to see what comes of it. */
  touch(goesOn: boolean): void {
    if (this.shown === null || (this.shown.phase === "playing" && !this.#isExploring)) return;
    this.#isExploring = false;
    this.#turn += 1;
    this.shown = { ...this.shown, phase: "playing" };
    if (goesOn && !this.#world.shown.isPlaying) this.#world.play();
  }

  // --- inside ---

  get #lesson(): Lesson {
    return LESSONS[this.#name];
  }

  #current(): Step | undefined {
    return this.#lesson[this.#step];
  }

  #show(phase: LessonScene["phase"], prediction: number | null, run: LessonRun | null = null, result: LessonScene["result"] = null): void {
    const number = LESSON_NAMES.indexOf(this.#name) + 1;
    const { node, parts = [] } = this.#current() ?? {};
    this.shown = { name: this.#name, number, step: this.#step, steps: this.#lesson.length, isAboutNode: node !== undefined, parts, run, phase, prediction, result };
  }

  async #pose(index: number): Promise<void> {
    const turn = ++this.#turn;
    this.#step = index;
    this.#show("opening", null);
    this.#setDraft(draftOf(this.#lesson.slice(0, index + 1)));
    if (!(await this.#goTo(index, turn))) return;
    this.#show("asked", null);
  }

  /** Makes the moment of a question again, if it is not there. `false` if something else was asked for meanwhile. */
  async #goTo(index: number, turn: number): Promise<boolean> {
    const step = this.#lesson[index];
    const start = this.#starts[index];
    if (step === undefined) return false;
    const { shown } = this.#world;
    if (start === undefined || start.events !== shown.events || start.digest !== shown.digest) {
      const { options, script } = start ?? { options: step.world?.options, script: step.world?.script };
      if (options === undefined) return false;
      const link = linkTo(options, script ?? null, start);
      const goal = start === undefined ? { until: FORMED_US } : { events: start.events };
      if (!(await this.#world.begin(link.world, link, { goal, isPlaying: false })) || turn !== this.#turn) return false;
    }
    this.#world.select(step.key ?? KEY, step.node ?? null);
    const found = await this.#world.reproduction();
    if (turn !== this.#turn || found === null) return false;
    this.#starts[index] = found;
    return true;
  }

  /** Lets time pass in slices, and keeps a picture of each. `null` if somebody did something else meanwhile. */
  async #watch({ watch }: Step, begun: LessonRun, turn: number): Promise<LessonRun | null> {
    let run = begun;
    while (watch !== undefined && run.trail.length < watch.countMax) {
      if (turn !== this.#turn || !(await this.#world.perform(KEY, [watch.every]))) return null;
      const { picture } = this.#world.shown;
      if (turn !== this.#turn || picture === null || this.shown === null) return null;
      run = { ...run, trail: [...run.trail, picture] };
      this.shown = { ...this.shown, run };
      if (watch.until(picture)) break;
    }
    return run;
  }

  async #lookUp({ lookUp }: Step, turn: number): Promise<LookedUp | null> {
    if (lookUp === undefined) return null;
    const found = await this.#world.lookUp(lookUp.node, lookUp.keys);
    if (found?.fooledBy == null || turn !== this.#turn) return found;
    this.#world.select(found.fooledBy, lookUp.node);
    // The worker answers in order, so the picture of that key is there after this.
    await this.#world.reproduction();
    return found;
  }

  async #judge(): Promise<boolean> {
    await this.#world.run({ until: "end" });
    return this.#world.shown.verdict !== null;
  }

  #seen({ before, trail }: LessonRun, lastBefore: number, sinceUs: number, lookedUp: LookedUp | null): Seen {
    const { picture, keyPicture: key, nodePicture: inside, requests, verdict, marks } = this.#world.shown;
    return {
      before,
      trail,
      after: picture ?? before,
      key,
      inside,
      lookedUp,
      requests: requests.filter(({ number }) => number > lastBefore),
      calls: this.#world.shown.calls.filter(({ startedUs }) => startedUs > sinceUs),
      violations: (verdict?.violations ?? []).map(({ checker }) => checker),
      sinceUs,
      downs: marks.flatMap((mark) => (mark.kind === "down" && mark.atUs >= sinceUs ? [mark] : [])),
    };
  }
}

/** The node, value, R and W of the last requests of these steps, so that the page shows the numbers that the lesson speaks of. */
function draftOf(steps: Lesson): Partial<Scene["draft"]> {
  const asks = steps.flatMap(({ moves }) => moves.flatMap(({ ask }) => ask ?? [])).reverse();
  const last = (verb: string): Move["ask"] => asks.find((ask) => ask.verb === verb);
  return { value: last("put")?.value ?? "milk", through: asks[0]?.through ?? 0, r: last("get")?.r ?? null, w: last("put")?.w ?? null };
}

/** A link as the page's own; `start` is the moment that it leads to. */
function linkTo(options: Link["world"], script: string | null, start: Reproduction | undefined): Link {
  const { seed, nodes, n, r, w, resolve, mode, partitions, memtableBytes } = options;
  const world = Object.fromEntries(Object.entries({ nodes, n, r, w, resolve, mode, partitions, memtableBytes }).filter(([, value]) => value !== undefined));
  return {
    world: { seed, ...world },
    script,
    events: start?.events ?? null,
    digest: start?.digest ?? null,
    key: KEY,
    node: null,
    quorum: null,
    language: null,
    view: null,
  };
}
