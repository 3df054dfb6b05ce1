/**
 * The simulated cluster of the page: its worker, the model made of what that tells, and what the user does to it.
 *
 * Snapshots are replaced, never changed, so whatever did not change is drawn from the same object. A session outlives a look
 * at a live cluster: it then stands still.
 */
import { Engine, type EngineParts } from "../engine/client.ts";
import { NODE_COUNT_MAX, SLOW_MS_MAX, SPEED_MAX, SPEED_MIN, within } from "../engine/limits.ts";
import type { Call, Fault, Goal, LookedUp, Note, Post, Reproduction, WorldOptions } from "../engine/protocol.ts";
import type { CallResult } from "../engine/reply.ts";
import { lastPuts } from "./kept.ts";
import type { Link } from "./link.ts";
import { type Move, noteOf } from "./moves.ts";
import { isPassing } from "./passing.ts";
import { quorumTrouble, ruleOf, wished, type KeyspaceWish } from "./quorum.ts";
import type { Scene, Trouble } from "./scene.ts";
import type { Session, Tell } from "./session.ts";
import { Shown } from "./shown.svelte.ts";
import { WorldModel } from "./world.ts";

/** The ring as the essay teaches it: each node has one place. */
const CLOCKWISE = { placement: "ring", tokens: 1 } as const;
/**
 * A page that is told nothing: a calm cluster, small enough to see everything and big enough for a fallback. A link never takes
 * options from here, so one that names no placement has the table.
 */
export const DEFAULT_WORLD: WorldOptions = { seed: "7", nodes: 5, n: 3, r: 2, w: 2, resolve: "siblings", single: true, ...CLOCKWISE };
/** By then nodes have met and the first put can be taken, so a new world begins there. */
export const FORMED_US = 1_500_000;

/** As many of the user's requests are in slow motion by themselves. */
const SLOW_REQUESTS = 5;

/** That of the keyspace counts. */
const NO_QUORUM = { r: null, w: null };
/** On five nodes about as much as one memtable takes. */
const FILL_COUNT = 120;
const FILLER = "much the same ".repeat(64);

type Draft = Scene["draft"];

export type { Move };

/** How a world begins, if not as its link says. */
export interface Beginning {
  goal?: Goal;
  isPlaying?: boolean;
}

export class Simulated implements Session {
  readonly shown = new Shown();
  readonly #engine: Engine;
  readonly #tell: Tell;
  #world = new WorldModel();
  /** The world as it is made again for a step back; it is shown when it is there. */
  #again: WorldModel | null = null;
  /** Counts worlds: a question that was asked for an earlier one is answered too late. */
  #generation = 0;
  #ask = 0;
  /** Requests of the user that are still shown in slow motion, unless they decide themselves; and the last of them. */
  #slowLeft = SLOW_REQUESTS;
  #slowEnds: number | null = null;
  #begun: ((isThere: boolean) => void) | null = null;
  /** What the world is to come to. */
  #expected: Link | null = null;
  /** What leads to a world that stopped. */
  #last: Reproduction | null = null;
  #opened: WorldOptions = DEFAULT_WORLD;
  #hasBegun = false;
  #isStopped = false;
  /** The page follows the request that it made last, until the user follows another. */
  #followsLatest = true;
  /** Quorums that this page asks for; a core's keyspace has its own for whoever names none. */
  #quorum: { r: number; w: number } | null = null;

  /** What `shown.picture` was made of: made of the same, it is the same object. */
  #pictured: { of: Scene["picture"]; quorum: { r: number; w: number } | null } = { of: null, quorum: null };

  constructor(parts: EngineParts, tell: Tell) {
    this.shown.seed = DEFAULT_WORLD.seed;
    this.#tell = tell;
    this.shown.isSlowMotion = true;
    this.#engine = new Engine((post) => this.#on(post), parts);
  }

  /** Whether there is a world, or was one. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** Another object whenever the cluster is replaced, which ends its connections. */
  get identity(): object {
    return this.#world;
  }

  /** Quorums that a link keeps, where they are not the keyspace's own. */
  get quorum(): { r: number; w: number } | null {
    return this.#quorum;
  }

  // --- beginnings ---

  /** Something was asked for that cannot be begun, or done; what is drawn stays. */
  fail(trouble: Trouble): void {
    this.shown.trouble = trouble;
    this.shown.isLoading = this.shown.isLoading && this.#hasBegun;
  }

  /** As `open`; `true` when it is where it is to begin, `false` if another was begun before. */
  begin(world: WorldOptions, link: Link | null, how: Beginning = {}): Promise<boolean> {
    return new Promise((resolve) => this.open(world, link, how, resolve));
  }

  #settleBegun(isThere: boolean): void {
    const begun = this.#begun;
    this.#begun = null;
    begun?.(isThere);
  }

  /** Begins a world, at the moment that a link names if there is one. */
  open(world: WorldOptions, link: Link | null, how: Beginning = {}, begun: ((isThere: boolean) => void) | null = null): void {
    this.#generation += 1;
    this.#settleBegun(false);
    this.#begun = begun;
    this.#hasBegun = true;
    this.#isStopped = false;
    this.#world = new WorldModel();
    this.#again = null;
    this.#opened = world;
    this.#expected = link;
    this.#last = null;
    this.#followsLatest = true;
    this.#quorum = link?.quorum ?? null;
    this.shown.isLoading = true;
    this.shown.trouble = null;
    this.shown.running = null;
    this.shown.picture = null;
    this.#pictured = { of: null, quorum: null };
    this.shown.keyPicture = null;
    this.shown.nodePicture = null;
    this.shown.followed = null;
    this.shown.seed = world.seed;
    if (link !== null) {
      this.shown.selectedKey = link.key;
      this.shown.selectedDatabase = link.database ?? 0;
      this.shown.selectedNode = link.node;
    }
    const events = link?.events ?? null;
    const isCalm = link === null && world.nodes !== undefined;
    const goal = how.goal ?? (events !== null ? { events } : isCalm ? { until: FORMED_US } : null);
    this.#engine.open({
      world,
      script: link?.script ?? null,
      goal,
      // A link shows a moment; it stays there until somebody goes on.
      isPlaying: how.isPlaying ?? events === null,
      speed: this.shown.speed,
      isSlowMotion: this.shown.isSlowMotion,
      key: this.shown.selectedKey,
      database: this.shown.selectedDatabase,
      node: this.shown.selectedNode,
    });
  }

  /** Another seed, or the same world from its beginning; `null` is what there was. */
  startAgain(seed: string | null): void {
    if (seed === null) return this.open(this.#opened, null);
    // Options that were refused once would be refused again.
    const isUsable = this.shown.trouble === null && this.#opened.nodes !== undefined;
    this.open({ ...(isUsable ? this.#opened : DEFAULT_WORLD), seed }, null);
  }

  close(): void {
    this.#generation += 1;
    this.#settleBegun(false);
    this.#engine.close();
  }

  // --- what is heard ---

  #on(post: Post): void {
    switch (post.kind) {
      case "replay":
        this.#again ??= new WorldModel();
        return this.#again.on(post.post);
      case "replayed":
        if (post.isThere && this.#again !== null) this.#turnBack(this.#again);
        this.#again = null;
        return;
      case "running":
        // Coming to where a new world begins is no more than starting it.
        this.shown.running = this.#expected === null && post.running?.goal === "moment" ? null : post.running;
        return;
      default:
        break;
    }
    this.#world.on(post);
    /** After what was posted is shown: who waited for it reads it there. */
    let shownFirst = (): void => undefined;
    switch (post.kind) {
      case "stopped":
        shownFirst = () => this.#settleBegun(false);
        this.shown.trouble = post.trouble;
        this.#last = post.last;
        this.shown.isLoading = false;
        this.#isStopped = true;
        this.shown.running = null;
        break;
      case "trouble":
        this.shown.trouble = post.trouble;
        break;
      case "ran":
        if (post.id === 0) void this.#verify();
        if (post.id === 0) shownFirst = () => this.#settleBegun(post.reached);
        break;
      case "opened":
        // Only now it is known what a drawn world's N is.
        if (this.#quorum !== null) this.#refuse(quorumTrouble(this.#quorum, post.options.n));
        // A link may select a node that its world does not have.
        if (this.shown.selectedNode !== null && this.shown.selectedNode >= post.options.nodes) this.select(this.shown.selectedKey, null);
        break;
      case "answered":
        if (post.ask !== this.#slowEnds) break;
        this.#slowEnds = null;
        if (this.shown.isSlowMotion) this.#slowDown(false);
        break;
      case "asked":
        if (this.#followsLatest) this.shown.followed = this.#world.latest;
        break;
      default:
        break;
    }
    const called = this.#world.takeCalled();
    if (called !== null && this.#followsLatest) {
      this.shown.followed = called.number;
      this.select(called.key, this.shown.selectedNode, called.call?.database);
    }
    this.#tell(this.#world.takeNews());
    this.#show();
    shownFirst();
  }

  #turnBack(world: WorldModel): void {
    // What happened on the way was news when it happened first.
    world.takeNews();
    world.recall(this.#world);
    this.#world = world;
    const numbers = world.requests().map((request) => request.number);
    if (this.shown.followed !== null && !numbers.includes(this.shown.followed)) this.shown.followed = numbers.at(-1) ?? null;
    this.#show();
  }

  /** A quorum that cannot be is not asked for: the keyspace's own is, and that is said. */
  #refuse(trouble: Trouble | null): void {
    if (trouble === null) return;
    this.#quorum = null;
    this.shown.trouble = trouble;
  }

  /** The run that a link led to is compared with the one that it was taken from. */
  async #verify(): Promise<void> {
    const expected = this.#expected?.digest ?? null;
    const generation = this.#generation;
    const found = await this.#engine.reproduction();
    if (expected === null || found === null || generation !== this.#generation || found.digest === expected) return;
    this.shown.trouble = { code: "otherRun", holes: {}, reason: { code: "otherTrace", holes: { expected, found: found.digest } } };
  }

  #show(): void {
    const world = this.#world;
    this.shown.requests = world.requests();
    this.shown.calls = world.calls();
    this.shown.marks = world.marks();
    this.shown.flights = world.flights;
    this.shown.nowUs = world.nowUs;
    this.shown.events = world.events;
    this.shown.isPlaying = world.isPlaying;
    this.shown.speed = world.options === null ? this.shown.speed : world.speed;
    this.shown.seed = world.options?.seed ?? this.shown.seed;
    this.shown.verdict = world.verdict;
    if (world.picture === null) return;
    this.shown.isLoading = false;
    if (world.picture !== this.#pictured.of || this.#quorum !== this.#pictured.quorum) {
      this.#pictured = { of: world.picture, quorum: this.#quorum };
      const { keyspace } = world.picture;
      this.shown.picture =
        this.#quorum === null ? world.picture : { ...world.picture, keyspace: { ...keyspace, ...this.#quorum } };
    }
    this.shown.digest = world.picture.digest;
    // A picture of what was selected before is not one of what is selected now.
    this.shown.keyPicture = world.askedKey === this.shown.selectedKey ? world.keyPicture : null;
    this.shown.nodePicture =
      this.shown.selectedNode !== null && world.nodePicture?.name === world.picture.nodes[this.shown.selectedNode]?.name
        ? world.nodePicture
        : null;
  }

  // --- what is looked at ---

  select(key: string | null, node: number | null, database = key === this.shown.selectedKey ? this.shown.selectedDatabase : 0): void {
    if (key !== this.shown.selectedKey) this.shown.keyPicture = null;
    this.shown.selectedDatabase = database;
    this.shown.selectedKey = key;
    this.shown.selectedNode = node;
    if (this.shown.nodePicture?.name !== (node === null ? null : this.shown.picture?.nodes[node]?.name)) this.shown.nodePicture = null;
    this.#engine.send({ kind: "select", key, node, database });
  }

  follow(request: number | null): void {
    this.shown.followed = request;
    this.#followsLatest = request === null || request === this.#world.latest;
  }

  // --- time ---

  /** Whoever plays or pauses while something is under way ends that first. */
  play(): void {
    if (this.shown.running !== null) return this.halt();
    this.#engine.send({ kind: "play" });
  }

  pause(): void {
    if (this.shown.running !== null) this.halt();
    this.#engine.send({ kind: "pause" });
  }

  halt(): void {
    this.#engine.send({ kind: "halt" });
  }

  step(): void {
    this.#forgive();
    if (this.shown.running !== null) this.halt();
    this.#engine.send({ kind: "step" });
  }

  /** Whoever asks again before it is back has one step back, not none: each way begins anew. */
  stepBack(): void {
    if (this.shown.picture === null || this.#isStopped || this.shown.running?.goal === "back") return;
    this.#forgive();
    if (this.shown.running !== null) this.halt();
    this.shown.running = { goal: "back", part: 0 };
    this.#engine.send({ kind: "back" });
  }

  /** To the end of the script and its judgement; there it stands. */
  async runToEnd(): Promise<void> {
    this.#engine.send({ kind: "pause" });
    this.shown.running = { goal: "end", part: 0 };
    const generation = this.#generation;
    await this.#engine.run({ until: "end" });
    if (generation === this.#generation) this.shown.running = null;
  }

  setSpeed(speed: number): void {
    this.shown.speed = within(speed, SPEED_MIN, SPEED_MAX);
    this.#engine.send({ kind: "speed", speed: this.shown.speed });
  }

  setSlowMotion(isOn: boolean): void {
    this.#slowLeft = 0;
    this.#slowDown(isOn);
  }

  #slowDown(isOn: boolean): void {
    this.shown.isSlowMotion = isOn;
    this.#engine.send({ kind: "slowMotion", isOn });
  }

  run(goal: Goal): Promise<boolean> {
    return this.#engine.run(goal);
  }

  // --- what is done ---

  /**
   * Does things to the world one after the other, each at an exact moment. `false` if somebody did something else meanwhile.
   * `isQuick`: there are too many requests to follow each.
   */
  perform(key: string, moves: readonly Move[], isQuick = false): Promise<boolean> {
    this.#forgive();
    this.#followsLatest = true;
    const notes = moves.map((move) => noteOf(move, key, ++this.#ask));
    return isQuick ? this.#performQuickly(notes) : this.#engine.perform(notes);
  }

  /** Skips to the end of what is being performed. The result is the same. */
  hurry(): void {
    this.#engine.send({ kind: "hurry" });
  }

  async #performQuickly(notes: Note[]): Promise<boolean> {
    this.#engine.send({ kind: "slowMotion", isOn: false });
    const isWhole = await this.#engine.perform(notes);
    this.#slowDown(this.shown.isSlowMotion);
    return isWhole;
  }

  lookUp(node: number, keys: string[]): Promise<LookedUp | null> {
    return this.#engine.lookUp(node, keys);
  }

  /** Sends what the composer holds, whose fields were looked at; `false` if it cannot be. */
  ask(draft: Draft): boolean {
    // There is no world to ask: what is wrong stays in sight, with its way out.
    if (this.shown.trouble?.code === "panicked" || (this.shown.trouble !== null && this.shown.picture === null)) return false;
    const { verb, key, value, through } = draft;
    const { n = Infinity, mode } = this.shown.picture?.keyspace ?? {};
    const { r, w } = mode === "strong" ? NO_QUORUM : { r: draft.r ?? this.#quorum?.r ?? null, w: draft.w ?? this.#quorum?.w ?? null };
    this.shown.trouble = quorumTrouble(verb === "get" ? { r } : { w }, n);
    if (this.shown.trouble !== null) return false;
    this.#followsLatest = true;
    this.select(key, this.shown.selectedNode, 0);
    this.#engine.send({ kind: "ask", ask: ++this.#ask, verb, key, value, through, r, w });
    // The first ones are shown so that they can be followed; who knows them wants to go on.
    if (this.#slowLeft > 0 && --this.#slowLeft === 0) this.#slowEnds = this.#ask;
    return true;
  }

  /** Sends a Redis command, and follows its requests. */
  async call(call: Omit<Call, "kind" | "id">): Promise<CallResult> {
    this.#forgive();
    this.#followsLatest = true;
    const before = this.#world.latest;
    const result = await this.#engine.call(call);
    if (this.#world.latest !== before && this.#slowLeft > 0 && --this.#slowLeft === 0) this.#slowDown(false);
    return result;
  }

  disconnect(connection: number): void {
    this.#engine.send({ kind: "disconnect", connection });
  }

  commands(): Promise<string[] | null> {
    return this.#engine.commands();
  }

  /** A put whose context covers all siblings of a key that can be read. */
  merge(key: string, value: string, { through, w: asked }: Draft): boolean {
    this.#forgive();
    const w = asked ?? this.#quorum?.w ?? null;
    this.shown.trouble ??= quorumTrouble({ w }, this.shown.picture?.keyspace.n ?? Infinity);
    if (this.shown.trouble !== null) return false;
    this.#followsLatest = true;
    const r = this.shown.picture?.keyspace.r ?? 1;
    this.#engine.send({ kind: "merge", ask: ++this.#ask, key, value, through, r, w });
    return true;
  }

  fault(fault: Fault): void {
    this.#engine.send({ kind: "fault", fault });
  }

  crashOrRevive(node: number): void {
    // One that stopped is soon Down in the eyes of the others, and one that runs may be.
    const isStopped = this.shown.picture?.nodes[node]?.isRunning === false;
    this.fault({ kind: isStopped ? "restart" : "crash", node });
  }

  cutOrHeal(node: number): void {
    const picture = this.shown.picture;
    if (picture === null) return;
    const others = picture.nodes.map((_, place) => place).filter((place) => place !== node);
    const isCut = picture.cuts.some(([from, to]) => from === node || to === node);
    this.fault({ kind: isCut ? "heal" : "cut", one: [node], other: others });
  }

  /** A world has its nodes from its beginning. So the same is done once more to one that has another node, which then joins. */
  async addNode(): Promise<void> {
    const found = await this.reproduction();
    const node = found?.options.nodes ?? NODE_COUNT_MAX;
    if (found === null || node >= NODE_COUNT_MAX) return;
    const { seed, n, r, w, resolve, mode = "available", partitions, memtableBytes, placement, tokens = 1 } = found.options;
    const world = { seed, nodes: node + 1, n, r, w, resolve, mode, partitions, memtableBytes, ...(placement && { placement, tokens }) };
    const { selectedKey: key, selectedDatabase: database, nowUs } = this.shown;
    const link: Link = { world, script: found.script, events: null, digest: null, key, database, node, quorum: this.#quorum, language: null, view: null };
    if (await this.begin(world, link, { goal: { until: nowUs }, isPlaying: true })) this.fault({ kind: "restart", node });
  }

  /** Puts many large values, so that memtables become tables. */
  async fill(): Promise<void> {
    const running = (this.shown.picture?.nodes ?? []).flatMap(({ isRunning }, place) => (isRunning ? [place] : []));
    if (running.length === 0) return;
    this.#forgive();
    const notes = Array.from({ length: FILL_COUNT }, (_, at): Note => {
      const [key, through] = [`fill:${String(at).padStart(3, "0")}`, running[at % running.length] ?? 0];
      return { afterUs: 2_000, act: { kind: "ask", ask: ++this.#ask, verb: "put", key, value: FILLER, through, ...NO_QUORUM } };
    });
    if (await this.#performQuickly([...notes, { afterUs: 20_000, act: null }])) this.play();
  }

  slow(node: number, ms: number): void {
    this.fault({ kind: "slow", node, ms: within(Math.round(ms), 0, SLOW_MS_MAX) });
  }

  loss(node: number, permille: number): void {
    this.fault({ kind: "loss", node, permille: within(Math.round(permille), 0, 1_000) });
  }

  /** R and W are every request's own; N, `resolve` and the placement are of the data, so another of them is another world, which is told. */
  setKeyspace(wish: KeyspaceWish): "refused" | "same" | "another" {
    const now = this.shown.picture?.keyspace;
    if (now === undefined) return "refused";
    const nodes = this.shown.picture?.nodes.length ?? 1;
    const found = wished(now, wish, nodes);
    if (!found.ok) {
      this.shown.trouble = found.trouble;
      return "refused";
    }
    const { r, w } = found.keyspace;
    const { seed, partitions = 64, memtableBytes = 65_536, placement: placed = "table", tokens = CLOCKWISE.tokens } = this.#world.options ?? DEFAULT_WORLD;
    const { placement = placed } = wish;
    if (found.keyspace.n !== now.n || ruleOf(found.keyspace) !== ruleOf(now) || placement !== placed) {
      // Database 1 is single, so that the console's commands may name any keys. A strong database 0 stays on the whole ring.
      const rest = { partitions, memtableBytes, single: found.keyspace.mode !== "strong", ...(placement === "ring" && { placement, tokens }) };
      const puts = lastPuts(this.shown.requests);
      this.open({ seed, nodes, ...rest, ...found.keyspace }, null, {}, (isThere) => {
        if (isThere && puts.length > 0) void this.#putAgain(puts);
      });
      this.shown.trouble = found.lowered ?? (puts.length > 0 ? { code: "putAgain", holes: { count: puts.length } } : null);
      return "another";
    }
    this.#forgive();
    this.#quorum = now.mode === "strong" ? null : { r, w };
    this.#show();
    return "same";
  }

  /** Into another cluster, as fast as it goes: all of that was seen before. */
  async #putAgain(puts: readonly { key: string; value: string }[]): Promise<void> {
    const notes = puts.map(({ key, value }): Note => ({
      afterUs: 2_000,
      act: { kind: "ask", ask: ++this.#ask, verb: "put", key, value, through: 0, ...NO_QUORUM },
    }));
    if (await this.#performQuickly([...notes, { afterUs: 20_000, act: null }])) this.play();
  }

  /** What leads to the moment that is shown, or to the one before a stop; `null` if there is none. */
  async reproduction(): Promise<Reproduction | null> {
    const generation = this.#generation;
    const found = (await this.#engine.reproduction()) ?? this.#last;
    // Another world is not the one that was asked for.
    return generation === this.#generation ? found : null;
  }

  /** A link was made, or why none could be. A world that stopped says what is more important. */
  onLink(trouble: Trouble | null): void {
    if (trouble === null) this.#forgive();
    else if (this.#last === null) this.shown.trouble = trouble;
  }

  /** What was not possible before may be now. */
  #forgive(): void {
    if (this.shown.trouble !== null && isPassing(this.shown.trouble)) this.shown.trouble = null;
  }
}
