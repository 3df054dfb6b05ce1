/**
 * Plays lessons on the simulated cluster of the page.
 *
 * A reader who pokes a figure, or asks for all controls, takes the cluster over. Then the lesson waits, and leads back to the moment
 * of its question, which is made again as any link's is.
 */
import type { Fault, Goal, LookedUp, Reproduction } from "../../engine/protocol.ts";
import type { Link } from "../link.ts";
import { LESSON_NAMES, type LessonName } from "../lesson-names.ts";
import type { Actions, LessonRun, LessonScene, Scene } from "../scene.ts";
import type { Beginning } from "../simulated.svelte.ts";
import { clockwise, copies, quorum, ring, server } from "./beginning.ts";
import { captionsOf, paced, splitSetup } from "./captions.ts";
import { memory } from "./memory.ts";
import { queue, queueMoves } from "./queue.ts";
import { requestOf } from "./requests.ts";
import { bloom } from "./storage.ts";
import { strong } from "./strong.ts";
import { cap, conflict, consistency, failure, gossip, hint, power, promise, repair } from "./trouble.ts";
import { KEY, type Lesson, type Move, type Seen, type Slider, type Step } from "./step.ts";

const LESSONS: Readonly<Record<LessonName, Lesson>> = {
  server, memory, clockwise, ring, copies, quorum, consistency, failure, gossip, hint, repair, cap, conflict, strong, queue, power, bloom, promise,
};

/** By then nodes have met, and clocks are asked less often. */
const FORMED_US = 2_000_000;
/** Time goes on for so long after a poke: enough to detect a failure, hand over hints and repair. Then the figure rests again. */
const AFTERMATH: Move = { ms: 20_000 };

/** A survey is made again after so many moves, and so long after a poke. */
const SURVEY = { moveCount: 4, afterPoke: { ms: 500 } } as const;

/** The cluster on which lessons are played. */
export interface World {
  readonly shown: Pick<Scene, "picture" | "selectedKey" | "keyPicture" | "nodePicture" | "requests" | "calls" | "marks" | "verdict" | "events" | "nowUs" | "digest" | "isPlaying">;
  begin(world: Link["world"], link: Link | null, how: Beginning): Promise<boolean>;
  perform(key: string, moves: readonly Move[], isQuick?: boolean): Promise<boolean>;
  hurry(): void;
  fault(fault: Fault): void;
  lookUp(node: number, keys: string[]): Promise<LookedUp | null>;
  run(goal: Goal): Promise<boolean>;
  reproduction(): Promise<Reproduction | null>;
  select(key: string | null, node: number | null): void;
  play(): void;
}

/** A reproduction leads only to its last event. Moves are timed from `atUs`, which may be later. */
type Start = Reproduction & { atUs: number };

export class Lessons {
  shown = $state.raw<LessonScene | null>(null);
  readonly #world: World;
  /** Lets the page remember which lesson is open, and which are done. */
  readonly #onChange: (open: LessonName | null, done: LessonName | null) => void;
  readonly #setDraft: Actions["setDraft"];
  #name: LessonName = "server";
  #step = 0;
  /** What stands in for the current step since the reader has moved a slider. */
  #adjusted: Step | null = null;
  /** Where each step begins, as soon as that is known. */
  #starts: (Start | undefined)[] = [];
  /** Counts what was asked for: what was begun for something earlier is dropped. */
  #turn = 0;
  /** The reader has all controls and has done nothing yet: time stands still until they do. */
  #isExploring = false;
  /** A figure in another text asks no question: it plays each step at once. */
  #isFigure = false;
  #isSkipping = false;
  /** A judgement ends a simulation, so a poke goes on from the moment before it. */
  #beforeJudgement: Reproduction | null = null;
  #putCount = 0;
  #surveyed: LookedUp | null = null;

  constructor(world: World, onChange: (open: LessonName | null, done: LessonName | null) => void, setDraft: Actions["setDraft"]) {
    this.#world = world;
    this.#onChange = onChange;
    this.#setDraft = setDraft;
  }

  /** With `restingStep` it is a figure, which goes straight to the result of that step. */
  async open(name: LessonName, restingStep?: number): Promise<void> {
    this.#name = name;
    this.#starts = [];
    this.#surveyed = null;
    this.#onChange(name, null);
    this.#isFigure = restingStep !== undefined;
    await this.#pose(0, true);
    const last = Math.min(restingStep ?? 0, this.#lesson.length - 1);
    while (this.#step < last && this.shown?.phase === "answered") await this.#pose(this.#step + 1, true);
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

  /** What the question asked about happens, on the core. `isSkipped`: only its result is shown. */
  async run(isSkipped = false): Promise<void> {
    const step = this.#current();
    if (this.shown?.phase !== "asked" || step === undefined) return;
    const { prediction } = this.shown;
    const turn = ++this.#turn;
    // Whoever let time pass has left the moment of the question.
    if (this.#world.shown.events !== this.#starts[this.#step]?.events && !(await this.#goTo(this.#step, turn))) return;
    const { picture: before, keyPicture: keyBefore, nodePicture: insideBefore, requests, nowUs: sinceUs } = this.#world.shown;
    if (before === null) return;
    const lastBefore = requests.at(-1)?.number ?? 0;
    const numbers = step.moves.filter(({ ask }) => ask !== undefined).flatMap(({ isSetup }, index) => (isSetup === true ? [] : [lastBefore + 1 + index]));
    const { setup, rest } = splitSetup(step.isQuick === true ? step.moves : paced(step.moves));
    const begun = { before, keyBefore, insideBefore, trail: [], captions: captionsOf(step.moves, sinceUs), requests: numbers, isInSetup: false };
    const phase = isSkipped ? "opening" : "running";
    this.#isSkipping = isSkipped;
    this.#show(phase, prediction, { ...begun, isInSetup: setup.length > 0 });
    const isSetUp = setup.length === 0 || (await this.#perform(setup, step.isQuick));
    if (turn !== this.#turn) return;
    this.#show(phase, prediction, begun);
    const isPlayed = isSetUp && (await this.#play(rest, step, turn));
    const run = isPlayed ? await this.#watch(step, begun, turn) : null;
    if (turn !== this.#turn) return;
    if (step.isJudged === true) this.#beforeJudgement = await this.#world.reproduction();
    if (turn !== this.#turn) return void (this.#beforeJudgement = null);
    const isWhole = run !== null && (step.isJudged !== true || (await this.#judge()));
    const lookedUp = isWhole ? await this.#lookUp(step, turn) : null;
    const end = await this.#world.reproduction();
    if (turn !== this.#turn) return;
    if (!isWhole) return this.#show(this.#isFigure ? "unexpected" : "playing", prediction);
    const result = step.look(this.#seen(run, lastBefore, sinceUs, lookedUp));
    const isExpected = result !== null && (this.#adjusted !== null || result.truth === (step.says ?? null));
    this.#show(isExpected ? "answered" : "unexpected", prediction, run, result);
    if (!isExpected) return;
    const next = this.#lesson[this.#step + 1];
    if (next === undefined) this.#onChange(this.#name, this.#name);
    else if (next.world === undefined) this.#starts[this.#step + 1] = end === null ? undefined : { ...end, atUs: this.#world.shown.nowUs };
  }

  /** Goes to the end of the setup, or after it to the result. */
  skip(): void {
    if (this.shown?.phase !== "running") return;
    this.#isSkipping = this.shown.run?.isInSetup !== true;
    this.#world.hurry();
  }

  /** The reader moves a slider: the step is played again with that number, and only its result is shown. */
  async adjust(name: Slider["name"], value: number): Promise<void> {
    const step = this.#current();
    const isOffered = step?.sliders?.some((slider) => slider.name === name && slider.stops.includes(value));
    if (this.shown === null || isOffered !== true) return;
    await this.#pose(this.#step, true, step?.adjusted?.(name, value));
  }

  /** The reader kills or starts a node, or cuts or heals a link. */
  async poke(fault: Fault): Promise<void> {
    if (!(await this.#handOver())) return;
    this.#world.fault(fault);
    await this.#aftermath(KEY, []);
  }

  /** The reader writes or reads the key that the figure shows. */
  async send(verb: "put" | "get", through: number): Promise<void> {
    if (!(await this.#handOver())) return;
    if (this.#name === "queue") return void (await this.#world.perform(KEY, [...queueMoves(this.#world.shown.calls, verb, through), AFTERMATH]));
    const request = requestOf(this.#stepsSoFar, verb, through, verb === "put" ? this.#putCount++ : 0);
    await this.#aftermath(this.#world.shown.selectedKey ?? KEY, [request]);
  }

  /** The next step, or the next lesson. */
  async next(): Promise<void> {
    if (this.#step + 1 < this.#lesson.length) return this.#pose(this.#step + 1);
    const name = LESSON_NAMES[LESSON_NAMES.indexOf(this.#name) + 1];
    if (name !== undefined) return this.open(name);
  }

  /** The step before, or the lesson before. */
  async back(): Promise<void> {
    if (this.#step > 0) return this.#pose(this.#step - 1, true);
    const name = LESSON_NAMES[LESSON_NAMES.indexOf(this.#name) - 1];
    if (name !== undefined) return this.open(name);
  }

  /** To the question, as it was when it was asked. */
  again(): Promise<void> {
    return this.#pose(this.#step);
  }

  /** The reader wants all controls, on the cluster as it is. */
  explore(): void {
    // The aftermath of a poke would stop by itself, in the middle of what the reader does next.
    if (this.shown?.phase === "poked") void this.#world.run({ until: this.#world.shown.nowUs });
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
    return this.#adjusted ?? this.#lesson[this.#step];
  }

  get #stepsSoFar(): Lesson {
    return this.#lesson.slice(0, this.#step).concat(this.#current() ?? []);
  }

  #show(phase: LessonScene["phase"], prediction: number | null, run: LessonRun | null = null, result: LessonScene["result"] = null): void {
    const number = LESSON_NAMES.indexOf(this.#name) + 1;
    const { node, parts = [], sliders = [] } = this.#current() ?? {};
    this.shown = { name: this.#name, number, step: this.#step, steps: this.#lesson.length, isAboutNode: node !== undefined, parts, sliders, isAdjusted: this.#adjusted !== null, surveyed: this.#surveyed, run, phase, pokedUs: null, prediction, result };
  }

  /** Ends the demonstration and takes its closing sentence back. `false` if there is no cluster to poke. */
  async #handOver(): Promise<boolean> {
    if (this.shown === null || this.shown.phase === "opening" || this.shown.phase === "playing") return false;
    const turn = ++this.#turn;
    const judged = this.#beforeJudgement;
    const { nowUs } = this.#world.shown;
    this.#beforeJudgement = null;
    this.shown = { ...this.shown, phase: "poked", pokedUs: this.shown.pokedUs ?? nowUs };
    if (judged === null) return true;
    const link = linkTo(judged.options, judged.script, judged);
    if (!(await this.#world.begin(link.world, link, { isPlaying: false })) || turn !== this.#turn) return false;
    this.shown = { ...this.shown, pokedUs: this.#world.shown.nowUs };
    return true;
  }

  #perform(moves: readonly Move[], isQuick?: boolean): Promise<boolean> {
    const performed = this.#world.perform(KEY, moves, isQuick);
    if (this.#isSkipping) this.#world.hurry();
    return performed;
  }

  /** As `#perform`, but with the step's survey in between. A skipped step is cut alike, because each cut costs a microsecond. */
  async #play(moves: readonly Move[], { survey, isQuick }: Step, turn: number): Promise<boolean> {
    if (survey === undefined) return this.#perform(moves, isQuick);
    const left = [...moves];
    while (left.length > 0) {
      if (!(await this.#perform(left.splice(0, SURVEY.moveCount), isQuick))) return false;
      if (!this.#isSkipping || left.length === 0) await this.#survey(turn);
      if (turn !== this.#turn) return false;
    }
    return true;
  }

  /** What the reader has done, and the time in which its consequences show. */
  async #aftermath(key: string, moves: readonly Move[]): Promise<void> {
    const turn = this.#turn;
    if (this.#current()?.survey === undefined) return void (await this.#world.perform(key, [...moves, AFTERMATH]));
    for (const part of [[...moves, SURVEY.afterPoke], [AFTERMATH]]) {
      if (turn !== this.#turn || !(await this.#world.perform(key, part))) return;
      await this.#survey(turn);
    }
  }

  /** A stopped node cannot be asked, but its files stay as they were. */
  async #survey(turn: number): Promise<void> {
    const { survey, node } = this.#current() ?? {};
    if (survey === undefined || node === undefined) return;
    const found = await this.#world.lookUp(node, [...survey]);
    if (turn !== this.#turn || this.shown === null || this.#world.shown.picture?.nodes[node]?.isRunning !== true) return;
    this.#surveyed = found;
    this.shown = { ...this.shown, surveyed: found };
  }

  async #pose(index: number, isSkipped = false, adjusted: Step | null = null): Promise<void> {
    const turn = ++this.#turn;
    // With other numbers the step begins in another cluster.
    if (adjusted !== null || this.#adjusted !== null) this.#starts[this.#step] = undefined;
    this.#adjusted = adjusted;
    this.#step = index;
    this.#beforeJudgement = null;
    // The picture may not show the last poke yet.
    const isChanged = this.shown?.phase === "poked";
    this.#show("opening", null);
    this.#setDraft(draftOf(this.#stepsSoFar));
    if (!(await this.#goTo(index, turn, isChanged))) return;
    this.#show("asked", null);
    if (this.#isFigure || adjusted !== null) await this.run(isSkipped);
  }

  /** Makes the moment of a question again, if it is not there. `false` if something else was asked for meanwhile. */
  async #goTo(index: number, turn: number, isChanged = false): Promise<boolean> {
    const step = this.#current();
    const start = this.#starts[index];
    if (step === undefined) return false;
    const { shown } = this.#world;
    if (start === undefined || isChanged || start.events !== shown.events || start.digest !== shown.digest) {
      const { options, script } = start ?? { options: step.world?.options, script: step.world?.script };
      if (options === undefined) return false;
      const link = linkTo(options, script ?? null, start);
      const goal = start === undefined ? { until: FORMED_US } : { events: start.events };
      if (!(await this.#world.begin(link.world, link, { goal, isPlaying: false })) || turn !== this.#turn) return false;
      if (start !== undefined && (!(await this.#world.run({ until: start.atUs })) || turn !== this.#turn)) return false;
      if (start === undefined && step.prelude !== undefined) {
        const performed = this.#world.perform(KEY, step.prelude);
        this.#world.hurry();
        if (!(await performed) || turn !== this.#turn) return false;
      }
    }
    this.#world.select(step.key ?? KEY, step.node ?? null);
    await this.#survey(turn);
    const found = await this.#world.reproduction();
    if (turn !== this.#turn || found === null) return false;
    this.#starts[index] = { ...found, atUs: shown.nowUs };
    return true;
  }

  /** Lets time pass in slices, and keeps a picture of each. `null` if somebody did something else meanwhile. */
  async #watch({ watch }: Step, begun: LessonRun, turn: number): Promise<LessonRun | null> {
    let run = begun;
    while (watch !== undefined && run.trail.length < watch.countMax) {
      if (turn !== this.#turn || !(await this.#perform([watch.every]))) return null;
      const { picture } = this.#world.shown;
      if (turn !== this.#turn || picture === null || this.shown === null) return null;
      run = { ...run, trail: [...run.trail, picture] };
      this.shown = { ...this.shown, run };
      if (watch.until(picture)) break;
    }
    return run;
  }

  async #lookUp({ lookUp }: Step, turn: number): Promise<LookedUp | null> {
    if (lookUp === undefined) return this.#surveyed;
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

  #seen({ before, insideBefore, trail }: LessonRun, lastBefore: number, sinceUs: number, lookedUp: LookedUp | null): Seen {
    const { picture, keyPicture: key, nodePicture: inside, requests, verdict, marks } = this.#world.shown;
    return {
      before,
      trail,
      after: picture ?? before,
      key,
      inside,
      insideBefore,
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
  const { seed, nodes, n, r, w, resolve, mode, placement, tokens, partitions, memtableBytes } = options;
  const world = Object.fromEntries(Object.entries({ nodes, n, r, w, resolve, mode, placement, tokens, partitions, memtableBytes }).filter(([, value]) => value !== undefined));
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
