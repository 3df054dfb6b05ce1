/**
 * The page's state: one `Scene` that the view draws, and the `Actions` that change it.
 *
 * Here the parts meet: the address (`link`), the simulated session, which is kept while a live one is looked at, and that one.
 */
import { type EngineParts, browserParts } from "../engine/client.ts";
import { type LiveParts, browserLiveParts, servingNode } from "../engine/live-parts.ts";
import type { Goal, Reproduction, WorldOptions } from "../engine/protocol.ts";
import { Attached } from "./attached.svelte.ts";
import type { Console } from "./console/console.svelte.ts";
import { checkDraft } from "./draft.ts";
import { type LessonMemory, browserLessonMemory } from "./lesson-memory.ts";
import type { LessonName } from "./lesson-names.ts";
import type { Lessons } from "./lessons/lessons.svelte.ts";
import type * as LinkCode from "./link-code.ts";
import { LESSON_PREFIX, type Parsed, type Start, parseAddress, parseSeed, startOf } from "./link.ts";
import type { News } from "./news.ts";
import type { Actions, LessonAct, Scene, Trouble } from "./scene.ts";
import type * as Recorded from "./recorded.ts";
import type { Session } from "./session.ts";
import { type Trail, browserTrail } from "./trail.ts";
import type { Twin } from "./twin.svelte.ts";
import { type Beginning, DEFAULT_WORLD, FORMED_US, Simulated } from "./simulated.svelte.ts";

/** Where `kvorum server` answers if it is told nothing else. */
const ADMIN_DEFAULT = "127.0.0.1:7380";

/** What the app touches of the world outside. */
export interface AppParts {
  engine: EngineParts;
  live: LiveParts;
  address: { hash: string; search: string };
  /** Shows a fragment in the address bar. */
  showLink(fragment: string): string;
  copy(text: string): Promise<void>;
  /** In which the page speaks now. */
  language(): "en" | "ko" | null;
  /** The address of the node that served the page, if one did. */
  servingNode(): Promise<string | null>;
  /** Without it, no lesson opens by itself. */
  lessons?: LessonMemory;
  /** Makes the lesson a figure in another text, which opens on the result of this step. */
  restingStep?: number;
  /** Leaves the page for the essay. Without it, a first visit begins with a lesson. */
  toEssay?(): void;
  /** Leaves the page for the Overview of the node that served it. */
  toOverview?(): void;
  /** Without it, Back leaves the page and a reload begins anew. */
  trail?: Trail;
}

export interface App {
  readonly scene: Scene;
  readonly actions: Actions;
  /** Language that a link asks for. */
  readonly language: "en" | "ko" | null;
  /** Hears what is worth a sentence. */
  onNews(listener: (news: News) => void): () => void;
  /** For tests and the curious, see `debug.ts`. */
  run(goal: Goal): Promise<boolean>;
  reproduction(): Promise<Reproduction | null>;
  close(): void;
}

function browserAppParts(): AppParts {
  const trail = browserTrail();
  return {
    engine: browserParts(),
    live: browserLiveParts(),
    address: location,
    showLink: (fragment) => trail.show(fragment),
    trail,
    language: () => (document.documentElement.lang === "ko" ? "ko" : "en"),
    copy: (text) => navigator.clipboard.writeText(text),
    servingNode: () => Promise.resolve(servingNode()),
    lessons: browserLessonMemory(),
    toEssay: () => location.replace(navigator.language.startsWith("ko") ? "./essay-ko.html" : "./essay.html"),
    toOverview: () => location.replace(`./overview.html${location.search}`),
  };
}

/** Not needed to begin, and there before they are asked for: then nobody may answer any more where the page came from. */
const linkCode = (): Promise<typeof LinkCode | null> => import("./link-code.ts").catch(() => null);
const recorded = (): Promise<typeof Recorded | null> => import("./recorded.ts").catch(() => null);

/** Begins at once. With no parts it is this page's own. */
export function createApp(parts?: AppParts): App {
  const app = new PageApp(parts ?? browserAppParts());
  void app.begin();
  return app;
}

class PageApp implements App {
  readonly #parts: AppParts;
  readonly #simulated: Simulated;
  #attached = $state.raw<Attached | null>(null);
  /** Members of the cluster that the page was attached to last, the best first: any of them leads back to it. */
  #addresses: readonly string[] = [];
  /** Counts what the user has chosen: a question that was asked before is answered too late. */
  #generation = 0;
  readonly #listeners = new Set<(news: News) => void>();

  /** Of an address that was asked for; whatever is wrong with a cluster is its session's. */
  #addressTrouble = $state.raw<Trouble | null>(null);
  #fieldTrouble = $state.raw<Scene["fieldTrouble"]>(null);
  #draft = $state.raw<Scene["draft"]>({ verb: "put", key: "cart:42", value: "milk", through: 0, w: null, r: null });
  #view = $state.raw<Scene["view"]>("cluster");
  #language = $state.raw<"en" | "ko" | null>(null);
  #twin = $state.raw<Twin | null>(null);
  #console: Console | null = null;
  #isKeeping = false;
  #isToKeep = false;
  /** Loaded with the first lesson that is opened. */
  #lessons = $state.raw<Lessons | null>(null);
  #isLessonComing = $state(false);
  #lessonsDone = $state.raw<readonly LessonName[]>([]);

  readonly scene: Scene;
  readonly actions: Actions;

  constructor(parts: AppParts) {
    this.#parts = parts;
    this.#lessonsDone = parts.lessons?.done() ?? [];
    this.#simulated = new Simulated(parts.engine, (news) => {
      // A world that stands still while another is looked at has nothing to say.
      if (this.#attached === null) this.#tell(news);
    });
    parts.trail?.onBack((view) => (this.#view = view));
    this.scene = this.#makeScene();
    this.actions = this.#makeActions();
  }

  get language(): "en" | "ko" | null {
    return this.#language;
  }

  /** Begins where the address says; an address that says nothing, at the Overview of the node that served the page, or in the simulation. */
  async begin(): Promise<void> {
    const generation = this.#generation;
    void linkCode();
    void recorded();
    const asked = await startOf(this.#parts.address);
    const language = new URLSearchParams(this.#parts.address.search).get("lang");
    if (language === "en" || language === "ko") this.#language = language;
    const kept = asked.kind === "default" || asked.kind === "play" ? (this.#parts.trail?.kept() ?? null) : null;
    const start = kept === null ? asked : await startOf({ hash: kept, search: "" });
    const lesson = start.kind === "default" ? (this.#parts.lessons?.first() ?? null) : null;
    if (start.kind === "default") {
      this.#isLessonComing = lesson !== null;
      const isNode = (await this.#parts.servingNode()) !== null;
      if (generation === this.#generation) {
        if (isNode && this.#parts.toOverview !== undefined) return this.#parts.toOverview();
        // A static host greets a first visit with the essay.
        if (lesson !== null && this.#parts.toEssay !== undefined && this.#parts.lessons?.isNew() === true) return this.#parts.toEssay();
      }
      this.#isLessonComing = false;
    }
    if (generation !== this.#generation) return;
    if (lesson !== null) return this.#openLesson(lesson);
    this.#start(start);
  }

  onNews(listener: (news: News) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  run(goal: Goal): Promise<boolean> {
    return this.#simulated.run(goal);
  }

  reproduction(): Promise<Reproduction | null> {
    return this.#simulated.reproduction();
  }

  close(): void {
    this.#generation += 1;
    this.#part();
    this.#detach();
    this.#simulated.close();
  }

  /** A live cluster has no composer to say it in. */
  get #lookUpTrouble(): Trouble | null {
    return this.#attached === null ? null : (this.#fieldTrouble?.trouble ?? null);
  }

  get #session(): Session {
    return this.#attached ?? this.#simulated;
  }

  // --- beginnings ---

  #start(start: Start): void {
    switch (start.kind) {
      case "trouble":
        return this.#simulated.fail(start.trouble);
      case "live":
        return this.#attach(start.address);
      case "lesson":
        return void this.#openLesson(start.name);
      case "play":
      case "default":
        return this.#open(DEFAULT_WORLD);
      case "world":
        this.#language = start.link.language ?? this.#language;
        this.#view = start.link.view ?? "cluster";
        this.#generation += 1;
        return this.#simulated.open(start.link.world, start.link);
    }
  }

  /** So that a reload can go on from here. One at a time: what is done meanwhile is in the next. */
  async #keep(): Promise<void> {
    const { trail } = this.#parts;
    this.#isToKeep = true;
    if (trail === undefined || this.#isKeeping) return;
    this.#isKeeping = true;
    while (this.#isToKeep) {
      this.#isToKeep = false;
      const found = await this.#linkNow();
      trail.keep(found !== null && found !== "part" && found.ok ? found.value : null);
    }
    this.#isKeeping = false;
  }

  #open(world: WorldOptions, how: Beginning = {}): void {
    this.#toSimulated();
    this.#simulated.open(world, null, how);
  }

  #toSimulated(): void {
    this.#generation += 1;
    this.#part();
    this.#parts.trail?.keep(null);
    this.#detach();
    this.#addressTrouble = null;
    this.#fieldTrouble = null;
  }

  #attach(address: string, others: readonly string[] = []): void {
    this.#generation += 1;
    this.#part();
    this.#detach();
    this.#parts.trail?.keep(null);
    // It is kept as it is, to come back to.
    this.#simulated.pause();
    this.#addressTrouble = null;
    this.#fieldTrouble = null;
    this.#view = "cluster";
    // Whatever was wrong with what the user wanted instead, once somebody answers here is a cluster.
    const onAttached = (): void => {
      this.#addressTrouble = null;
      if (this.#fieldTrouble?.trouble.code === "connectionLost") this.#fieldTrouble = null;
    };
    const attached = new Attached(address, others, this.#parts.live, (news) => this.#tell(news), onAttached);
    this.#attached = attached;
    void attached.start();
  }

  #detach(): void {
    if (this.#attached !== null) this.#addresses = this.#attached.addresses;
    this.#attached?.close();
    this.#attached = null;
  }

  #tell(news: readonly News[]): void {
    for (const one of news) for (const listener of this.#listeners) listener(one);
  }

  // --- what is done ---

  #send(): boolean {
    const draft = this.#draft;
    this.#fieldTrouble = checkDraft(draft);
    if (this.#fieldTrouble !== null || this.#attached !== null) return false;
    this.#twin?.do((world) => world.ask(draft));
    return this.#simulated.ask(draft);
  }

  /** What a live cluster is asked for is not typed in the composer, but no less a key. */
  #selectKey(key: string | null): void {
    this.#fieldTrouble = this.#attached === null ? null : checkDraft({ ...this.#draft, verb: "get", key: key ?? "" });
    const trouble = this.#attached?.shown.trouble ?? null;
    // Nobody is there to ask any more.
    if (this.#fieldTrouble === null && trouble?.code === "connectionLost") this.#fieldTrouble = { field: "key", trouble };
    if (this.#fieldTrouble === null) this.#select(key, this.#session.shown.selectedNode);
  }

  #select(key: string | null, node: number | null): void {
    this.#session.select(key, node);
    this.#twin?.do((world) => world.select(key, node));
  }

  #merge(value: string): boolean {
    const key = this.#simulated.shown.selectedKey;
    if (key === null || this.#attached !== null) return false;
    this.#fieldTrouble = checkDraft({ ...this.#draft, verb: "put", key, value });
    return this.#fieldTrouble === null && this.#simulated.merge(key, value, this.#draft);
  }

  #setKeyspace(wish: Parameters<Actions["setKeyspace"]>[0]): boolean {
    const done = this.#attached === null ? this.#simulated.setKeyspace(wish) : "refused";
    if (done !== "another") return done === "same";
    this.#generation += 1;
    this.#fieldTrouble = null;
    // What the composer asks for by itself was meant for the keyspace before.
    this.#draft = { ...this.#draft, r: null, w: null };
    return true;
  }

  #startAgain(seed?: string): void {
    const parsed = seed === undefined ? null : parseSeed(seed);
    if (parsed !== null && !parsed.ok) return this.#simulated.fail({ code: "badSeed", holes: { seed: (seed ?? "").slice(0, 40) } });
    this.#toSimulated();
    // What the address led to is left.
    this.#parts.showLink("");
    this.#simulated.startAgain(parsed?.value ?? null);
  }

  /** The fragment that leads to this moment; `null` if there is none, or another world meanwhile. */
  async #linkNow(): Promise<Parsed<string> | "part" | null> {
    const generation = this.#generation;
    const { shown, quorum } = this.#simulated;
    const found = await this.#simulated.reproduction();
    if (found === null || generation !== this.#generation) return null;
    const code = await linkCode();
    if (code === null) return "part";
    const { selectedKey: key, selectedNode: node, selectedDatabase: database } = shown;
    const link = await code.encodeLink(found, { key, node, ...(database === 0 ? {} : { database }), quorum, language: this.#parts.language(), view: this.#view });
    return generation === this.#generation ? link : null;
  }

  async #copyLink(): ReturnType<Actions["copyLink"]> {
    if (this.#attached !== null) return "none";
    const simulated = this.#simulated;
    const link = await this.#linkNow();
    if (link === null) return "none";
    if (link === "part") {
      simulated.onLink({ code: "part", holes: {} });
      return "none";
    }
    simulated.onLink(link.ok ? null : { code: "noLink", holes: {}, reason: link.reason });
    if (!link.ok) return "none";
    const url = this.#parts.showLink(link.value);
    try {
      await this.#parts.copy(url);
      return "copied";
    } catch {
      // Without permission the address bar has it.
      return "shown";
    }
  }

  #setMode(mode: Scene["mode"], address?: string): void {
    if (mode === "simulated") {
      // Whoever comes back finds what they left.
      if (!this.#simulated.hasBegun) return this.#open(DEFAULT_WORLD);
      return this.#toSimulated();
    }
    if (address === undefined) {
      const generation = ++this.#generation;
      void this.#parts.servingNode().then((own) => {
        if (generation !== this.#generation) return;
        if (this.#attached !== null) this.#addresses = this.#attached.addresses;
        const [address = own ?? ADMIN_DEFAULT, ...others] = this.#addresses;
        this.#attach(address, others);
      });
      return;
    }
    const parsed = parseAddress(address);
    if (parsed.ok) this.#attach(parsed.value);
    else this.#addressTrouble = { code: "badLink", holes: {}, reason: parsed.reason };
  }

  /** A run whose link comes with the page, in the simulation. */
  async #openRecorded(): Promise<void> {
    this.#toSimulated();
    const generation = this.#generation;
    const found = await recorded();
    if (generation !== this.#generation) return;
    if (found === null) return this.#simulated.fail({ code: "part", holes: {} });
    const { RECORDED } = found;
    this.#simulated.open(RECORDED.world, RECORDED, { goal: { until: FORMED_US }, isPlaying: true });
  }

  // --- two clusters ---

  async #compare(): Promise<void> {
    if (this.#attached !== null || this.#twin !== null) return;
    const generation = this.#generation;
    const phase = this.#lessons?.shown?.phase ?? "playing";
    this.#lessons?.close();
    this.#view = "cluster";
    this.#draft = { ...this.#draft, r: null, w: null };
    // As when a lesson is closed: its own world is of no use without it.
    if (phase !== "playing" && !(await this.#simulated.begin(DEFAULT_WORLD, null))) return;
    this.#simulated.setSlowMotion(false);
    const [found, loaded] = await Promise.all([this.#simulated.reproduction(), import("./twin.svelte.ts").catch(() => null)]);
    if (found === null || generation !== this.#generation) return;
    if (loaded === null) return this.#simulated.fail({ code: "part", holes: {} });
    this.#twin = new loaded.Twin(this.#simulated, this.scene, this.actions, this.#parts.engine);
    void this.#twin.begin(found);
  }

  /** One cluster is left. */
  #part(): void {
    this.#twin?.close();
    this.#twin = null;
  }

  // --- lessons ---

  async #openLesson(name: LessonName): Promise<void> {
    this.#toSimulated();
    const generation = this.#generation;
    this.#view = "cluster";
    this.#isLessonComing = true;
    try {
      const { Lessons } = await import("./lessons/lessons.svelte.ts");
      if (generation !== this.#generation) return;
      this.#lessons ??= new Lessons(this.#simulated, (open, done) => this.#onLesson(open, done), (part) => this.actions.setDraft(part));
    } catch {
      if (generation !== this.#generation) return;
      if (!this.#simulated.hasBegun) this.#open(DEFAULT_WORLD);
      return this.#simulated.fail({ code: "part", holes: {} });
    } finally {
      this.#isLessonComing = false;
    }
    await this.#lessons.open(name, this.#parts.restingStep);
  }

  #onLesson(open: LessonName | null, done: LessonName | null): void {
    const { lessons, showLink } = this.#parts;
    lessons?.onOpen(open);
    showLink(open === null ? "" : `${LESSON_PREFIX}${open}`);
    if (done === null || this.#lessonsDone.includes(done)) return;
    this.#lessonsDone = [...this.#lessonsDone, done];
    lessons?.onDone(this.#lessonsDone);
  }

  #lesson(act: LessonAct): void {
    const lessons = this.#lessons;
    if (act.kind === "open") return void this.#openLesson(act.name ?? this.#parts.lessons?.first() ?? "server");
    if (lessons === null) return;
    if (act.kind === "predict") return lessons.predict(act.choice);
    if (act.kind === "adjust") return void lessons.adjust(act.name, act.value);
    if (act.kind === "poke") return void lessons.poke(act.fault);
    if (act.kind === "send") return void lessons.send(act.verb, act.through);
    if (act.kind === "close") {
      // Whoever plays keeps what they have; a lesson's own world is of no use without it.
      const isPlaying = lessons.shown?.phase === "playing";
      lessons.close();
      return isPlaying ? undefined : this.#open(DEFAULT_WORLD);
    }
    void lessons[act.kind]();
  }

  #makeActions(): Actions {
    // A live cluster is looked at, and nothing is done to it.
    const simulate = (act: (simulated: Simulated) => unknown): void => {
      if (this.#attached !== null) return;
      act(this.#simulated);
      this.#twin?.do(act);
    };
    /** As that; a lesson leaves the cluster to whoever does it. */
    const play = (act: (simulated: Simulated) => unknown): void => {
      simulate(act);
      this.#lessons?.touch(true);
      void this.#keep();
    };
    const travel = (act: (simulated: Simulated) => unknown): void => {
      this.#lessons?.touch(false);
      simulate(act);
    };
    const touching = (isDone: boolean): boolean => {
      if (isDone) {
        this.#lessons?.touch(true);
        void this.#keep();
      }
      return isDone;
    };
    return {
      send: () => touching(this.#send()),
      console: async () => {
        const { simulatedConsole } = await import("./console/simulated.ts");
        return (this.#console ??= simulatedConsole({ cluster: this.#simulated, twin: () => this.#twin, onChange: () => touching(true) }));
      },
      setDraft: (part) => {
        this.#draft = { ...this.#draft, ...part };
        this.#fieldTrouble = null;
      },
      selectKey: (key) => this.#selectKey(key),
      selectDatabase: (database) => this.#attached?.selectDatabase(database),
      selectNode: (node) => this.#select(this.#session.shown.selectedKey, node),
      follow: (request) => this.#session.follow(request),
      setView: (view) => {
        if (view !== this.#view) this.#parts.trail?.push(view);
        this.#view = view;
        if (this.#attached !== null) this.#fieldTrouble = null;
      },
      crashOrRevive: (node) => play((world) => world.crashOrRevive(node)),
      cutOrHeal: (node) => play((world) => world.cutOrHeal(node)),
      cutHalves: (one, other) => play((world) => world.fault({ kind: "cut", one, other })),
      healAll: () => play((world) => world.fault({ kind: "heal", one: null, other: null })),
      slow: (node, ms) => play((world) => world.slow(node, ms)),
      loss: (node, permille) => play((world) => world.loss(node, permille)),
      fault: (fault) => play((world) => world.fault(fault)),
      addNode: () => travel((world) => world.addNode()),
      fill: () => play((world) => void world.fill()),
      setKeyspace: (part) => touching(this.#setKeyspace(part)),
      merge: (value) => touching(this.#merge(value)),
      play: () => {
        this.#session.play();
        this.#twin?.do((world) => world.play());
      },
      pause: () => {
        this.#session.pause();
        this.#twin?.do((world) => world.pause());
      },
      compare: (isOn) => (isOn ? void this.#compare() : this.#part()),
      step: () => travel((world) => world.step()),
      stepBack: () => travel((world) => world.stepBack()),
      runToEnd: () => travel((world) => world.runToEnd()),
      runSeed: () => travel((world) => this.#open({ seed: world.shown.seed }, { goal: { until: "end" }, isPlaying: false })),
      halt: () => simulate((world) => world.halt()),
      setSpeed: (speed) => simulate((world) => world.setSpeed(speed)),
      setSlowMotion: (isOn) => simulate((world) => world.setSlowMotion(isOn)),
      lesson: (act) => this.#lesson(act),
      startAgain: (seed) => {
        this.#lessons?.touch(false);
        this.#startAgain(seed);
      },
      openRecorded: () => {
        this.#lessons?.touch(false);
        void this.#openRecorded();
      },
      copyLink: () => this.#copyLink(),
      setMode: (mode, address) => this.#setMode(mode, address),
    };
  }

  #makeScene(): Scene {
    // eslint-disable-next-line @typescript-eslint/no-this-alias -- getters have a `this` of their own
    const app = this;
    return {
      get mode() { return app.#attached === null ? "simulated" : "live"; },
      get isLoading() { return app.#session.shown.isLoading; },
      get trouble() { return app.#addressTrouble ?? app.#lookUpTrouble ?? app.#session.shown.trouble; },
      get fieldTrouble() { return app.#fieldTrouble; },
      get picture() { return app.#session.shown.picture; },
      get selectedKey() { return app.#session.shown.selectedKey; },
      get selectedDatabase() { return app.#session.shown.selectedDatabase; },
      get keyPicture() { return app.#session.shown.keyPicture; },
      get selectedNode() { return app.#session.shown.selectedNode; },
      get nodePicture() { return app.#session.shown.nodePicture; },
      get followed() { return app.#session.shown.followed; },
      get requests() { return app.#session.shown.requests; },
      get calls() { return app.#session.shown.calls; },
      get flights() { return app.#session.shown.flights; },
      get marks() { return app.#session.shown.marks; },
      get verdict() { return app.#session.shown.verdict; },
      get nowUs() { return app.#session.shown.nowUs; },
      get events() { return app.#session.shown.events; },
      get isPlaying() { return app.#session.shown.isPlaying; },
      get speed() { return app.#session.shown.speed; },
      get seed() { return app.#session.shown.seed; },
      get digest() { return app.#session.shown.digest; },
      get running() { return app.#session.shown.running; },
      get live() { return app.#session.shown.live; },
      get draft() { return app.#draft; },
      get view() { return app.#view; },
      get isSlowMotion() { return app.#session.shown.isSlowMotion; },
      get lesson() { return app.#attached === null ? (app.#lessons?.shown ?? null) : null; },
      get isLessonComing() { return app.#isLessonComing; },
      get twin() { return app.#twin; },
      get lessonsDone() { return app.#lessonsDone; },
    };
  }
}
