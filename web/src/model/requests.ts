/**
 * Requests as their events tell of them: who was asked, who answered what and when, and the outcome.
 *
 * A put that enters at a node which owns nothing of its partition is two requests in the trace, one at the entry and
 * one at the owner that it was handed to; here they are one, whose legs and votes are the owner's. The other way round, what
 * waits for a strong key goes on as one request in the trace, and stays several here.
 *
 * Knows no cluster: who owns what and which quorum holds is asked from a `Surroundings`.
 */
import { Calls } from "./calls.ts";
import { MESSAGE, isAnswer } from "./message-kinds.ts";
import { MessageNames } from "./message-names.ts";
import type { CallResult } from "../engine/reply.ts";
import type { Put } from "../engine/script.ts";
import type { Leg, RequestModel, Verb } from "./scene.ts";
import { Syncs } from "./syncs.ts";
import { NODE_UNKNOWN, type Strings, type TraceEvent, tracedKey } from "./trace.ts";
import { trim } from "./trim.ts";

/** Older ones are forgotten: a day of looking at a busy cluster must not fill the tab. */
const REQUEST_COUNT_MAX = 2_000;
/** Those that were handed over within the seconds that one node may be heard later than another. */
const EARLY_COUNT_MAX = 200;

/** What the events themselves do not say. */
export interface Surroundings {
  /** Places of a partition's owners, the primary first; empty if unknown. */
  ownersOf(partition: number): readonly number[];
  /** Answers that a request waits for if it does not say. */
  quorum(verb: Verb): number;
  /** The place of a member by its number in events of nodes. */
  placeOf(member: number): number;
}

/** A request that the page itself made, as soon as it was made. */
export interface Asked {
  ask: number;
  verb: Verb;
  key: string;
  value: string | null;
  entry: number;
  /** Its own quorum, if it names one. */
  needed: number | null;
  atUs: number;
}

/** What its client was told. */
export interface Told {
  ask: number;
  outcome: "done" | "notDone" | "unknown";
  why: string | null;
  siblings: number;
  received: RequestModel["received"];
  atUs: number;
}

interface Tracked {
  model: RequestModel;
  /** Its number at the page, while the client waits. */
  ask: number | null;
  /** A simulated cluster's client has told of it. */
  isOp: boolean;
  /** Its client was told how it ended. */
  isAnswered: boolean;
  /** What its client calls it at the entry. */
  client: string | null;
  /** Names of it, at the entry and at the coordinators. */
  names: string[];
  /** How it went at those that coordinated it, in order: when an owner is slow, the next one does it too. */
  courses: Course[];
  /** The one that is shown. */
  course: Course | null;
  keyWord: number | null;
  /** It began as a read. */
  isRead: boolean;
  /** The R of its latest request, if that is a read. */
  readNeeded?: number | undefined;
  /** What was last shown of it: another object whenever something changes. */
  shown: RequestModel;
}

/** How a request goes at one coordinator. */
interface Course extends Pick<RequestModel, "needed" | "ballot" | "decidedUs" | "votes" | "legs"> {
  coordinator: number;
}

/** Told by a node at a time: what it calls a request. */
type Name = Pick<Of<"requestStarted">, "node" | "us" | "request">;

/** What a node calls a request: one that it coordinates, or one that it has handed over. */
interface Named {
  tracked: Tracked;
  course: Course | null;
  atUs: number;
  /** When its first message was sent, if that was before. */
  sentUs: number | null;
}

/** The events of one kind, some of which share a shape. */
type Of<K extends TraceEvent["kind"], E = TraceEvent> = E extends { kind: infer Kinds } ? (K extends Kinds ? E : never) : never;
/** What a node tells of requests that it has named. */
type OfNamed = Of<"replicaAsked" | "replicaAnswered" | "requestEnded" | "restamped" | "stamped" | "balloted">;

/** What coordinators ask owners, and what those answer. */
const QUESTIONS: ReadonlySet<number> = new Set([MESSAGE.write, MESSAGE.read, MESSAGE.vote, MESSAGE.look]);
const ANSWERS: ReadonlySet<number> = new Set([MESSAGE.writeAnswer, MESSAGE.readAnswer, MESSAGE.voted, MESSAGE.seen]);

export class Requests {
  readonly calls = new Calls();
  readonly #strings: Strings;
  readonly #around: Surroundings;
  readonly #countMax: number;
  /** Oldest first. */
  #all: Tracked[] = [];
  readonly #byName = new Map<string, Named[]>();
  /** By what their clients call them. */
  readonly #clients = new Map<string, Tracked>();
  /** What an owner has told of first, by what it is called where it was handed over: live nodes are heard one after the other. */
  readonly #early = new Map<string, Tracked>();
  readonly #messages = new MessageNames();
  readonly #asks = new Map<number, Tracked>();
  /** Those that have not ended. */
  readonly #running = new Set<Tracked>();
  readonly #changed = new Set<Tracked>();
  readonly #syncs = new Syncs<{ tracked: Tracked; leg: Leg }>();
  /** Who is Down, by who thinks so. */
  readonly #downs = new Map<number, Set<number>>();
  /** Values that a script puts, by when and where. */
  readonly #puts = new Map<string, string>();
  #number = 0;
  #shown: RequestModel[] = [];
  #isChanged = false;

  constructor(strings: Strings, around: Surroundings, countMax = REQUEST_COUNT_MAX) {
    this.#strings = strings;
    this.#around = around;
    this.#countMax = countMax;
  }

  /** All that are remembered, oldest first. The same array and objects as long as nothing has changed. */
  models(): RequestModel[] {
    if (this.#isChanged) {
      this.#isChanged = false;
      for (const tracked of this.#changed) tracked.shown = copyOf(tracked.model);
      this.#changed.clear();
      this.#shown = this.#all.map((tracked) => tracked.shown);
    }
    return this.#shown;
  }

  /** The request that a message under way belongs to. */
  requestOfMessage(id: bigint): RequestModel | null {
    const number = this.#messages.requestOf(id);
    const first = this.#all[0]?.model.number ?? 0;
    return number === undefined ? null : (this.#all[number - first]?.model ?? null);
  }

  /** What a script puts: events carry no values. */
  scripted(puts: readonly Put[]): void {
    for (const put of puts) this.#puts.set(putName(put.atUs, put.node, tracedKey(put.key)), put.value);
  }

  /** The page has asked a node. Its events come later. */
  asked(asked: Asked): RequestModel {
    const tracked = this.#add({
      verb: asked.verb,
      key: asked.key,
      value: asked.value,
      entry: asked.entry,
      partition: -1,
      startedUs: asked.atUs,
      needed: asked.needed ?? this.#around.quorum(asked.verb),
    });
    tracked.ask = asked.ask;
    this.#asks.set(asked.ask, tracked);
    return tracked.model;
  }

  /** A client has its answer. A request without events ends here: it was refused at once. */
  told(told: Told): void {
    const tracked = this.#asks.get(told.ask);
    if (tracked === undefined) return;
    tracked.ask = null;
    tracked.isAnswered = true;
    this.#asks.delete(told.ask);
    const { model } = tracked;
    model.why = told.why;
    model.siblings = Math.max(model.siblings, told.siblings);
    model.received = told.received;
    this.#end(tracked, model.endedUs ?? told.atUs, told.outcome);
  }

  /** A Redis command has its reply. Only that says why its requests failed. */
  replied(startedUs: number, result: CallResult): void {
    this.calls.replied(startedUs, result);
    if (result.outcome === "done") return;
    for (const tracked of this.#all.filter(({ model }) => model.call?.startedUs === startedUs && model.outcome !== "done")) {
      tracked.model.why = result.reply?.kind === "error" ? (/[A-Z]{3,}/.exec(result.reply.text)?.[0] ?? null) : "NOT_DONE";
      this.#mark(tracked);
    }
  }

  /** The same run as it was known before: events carry no values, so what clients received is taken from there. */
  recall(known: readonly RequestModel[]): void {
    const before = new Map(known.map((request) => [request.number, request]));
    for (const tracked of this.#all) {
      const { number, startedUs, endedUs } = tracked.model;
      const same = before.get(number);
      if (same?.received == null || same.startedUs !== startedUs || endedUs === null) continue;
      tracked.model.received = same.received;
      this.#mark(tracked);
    }
  }

  /** Requests that began before and have not ended: how they ended was not told, and is not going to be. */
  endOlder(beforeUs: number, nowUs: number): void {
    for (const tracked of this.#running) if (tracked.model.startedUs < beforeUs) this.#end(tracked, nowUs, "unknown");
  }

  on(event: TraceEvent): void {
    switch (event.kind) {
      case "opStarted":
        return this.#onOpStarted(event);
      case "opEnded":
        return this.#onOpEnded(event);
      case "requestStarted":
        return this.#onStarted(event);
      case "replicaAsked":
      case "replicaAnswered":
      case "requestEnded":
      case "restamped":
      case "plannedAgain":
      case "stamped":
      case "balloted":
        for (const named of this.#named(this.#around.placeOf(event.node), event.request)) this.#onNamed(event, named);
        return;
      case "cellMerged":
        return this.#onCellMerged(event);
      case "hintStored":
        return this.#onHintStored(event);
      case "logSynced":
        return this.#onLogSynced(this.#around.placeOf(event.node), event.us);
      case "sent":
        return this.#onSent(event);
      case "received":
        return this.#onReceived(event);
      case "crashed":
        return this.#onCrashed(event);
      case "wentDown":
        this.#downsOf(event.node).add(this.#around.placeOf(event.target));
        return;
      case "cameUp":
        this.#downsOf(event.node).delete(this.#around.placeOf(event.target));
        return;
      default:
        return;
    }
  }

  // --- what clients of a simulated cluster tell ---

  /** A client asks a node. */
  #onOpStarted(event: Of<"opStarted">): void {
    if (event.key === null) return;
    const key = this.#strings.text(event.key);
    const verb = event.verb === "expire" ? "put" : event.verb;
    const isAsked = (one: Tracked): boolean =>
      !one.isOp && one.model.entry === event.node && one.model.verb === verb && tracedKey(one.model.key) === key;
    const tracked =
      [...this.#asks.values()].find(isAsked) ??
      this.#add({
        verb,
        key,
        value: null,
        entry: event.node,
        partition: -1,
        startedUs: event.us,
        needed: this.#around.quorum(verb),
      });
    if (verb === "put") tracked.model.value ??= this.#puts.get(putName(event.us, event.node, key)) ?? null;
    if (tracked.ask === null) Object.assign(tracked.model, this.calls.causeOf(event.node, key, event.us));
    tracked.isOp = true;
    this.#onClients(tracked, clientOf(event.node, BigInt(event.op)));
    tracked.model.startedUs = event.us;
    this.#mark(tracked);
  }

  #onOpEnded(event: Of<"opEnded">): void {
    const tracked = this.#clients.get(clientOf(event.node, BigInt(event.op)));
    if (tracked === undefined) return;
    tracked.isAnswered = true;
    // A write that finds nothing to change ends with its read.
    if (event.outcome === "done" && tracked.readNeeded !== undefined) {
      tracked.model.needed = tracked.readNeeded;
      if (tracked.course !== null) tracked.course.needed = tracked.readNeeded;
      this.#mark(tracked);
    }
    if (tracked.model.endedUs === null) this.#end(tracked, event.us, event.outcome);
  }

  // --- what coordinators tell ---

  /**
   * A node begins: for a client, or for the member that handed the put over. One operation may begin several requests, one
   * after the other (an expiry is set on what was read; a put is taken over, or handed over anew): the last is shown, and
   * what was said to an earlier one counts for nothing.
   */
  #onStarted(event: Of<"requestStarted">): void {
    const node = this.#around.placeOf(event.node);
    const begun = this.#begunFor(node, event);
    if (begun.length === 0) {
      const verb = event.verb === "read" ? "get" : "put";
      const { partition, us: startedUs, needed } = event;
      // The entry's own events may come later, or may have been sampled away.
      const entry = event.handedBy === null ? node : this.#around.placeOf(event.handedBy);
      const tracked = this.#add({ verb, key: this.#strings.text(event.key), value: null, entry, partition, startedUs, needed });
      begun.push(tracked);
      if (event.handedBy !== null) this.#early.set(nameOf(this.#around.placeOf(event.handedBy), event.asker), tracked);
      trim(this.#early, EARLY_COUNT_MAX);
    }
    for (const tracked of begun) this.#onBegun(tracked, node, event);
  }

  #onBegun(tracked: Tracked, node: number, event: Of<"requestStarted">): void {
    const { model } = tracked;
    tracked.isRead ||= event.verb === "read";
    tracked.readNeeded = event.verb === "read" ? event.needed : undefined;
    tracked.keyWord = event.key;
    model.partition = event.partition;
    if (event.handedBy === null) {
      this.#onClients(tracked, clientOf(node, event.asker));
      // What a client asked for is known from the client, if that tells.
      if (!tracked.isOp && event.verb !== "read" && model.verb === "get") model.verb = "put";
      const downs = this.#downsOf(event.node);
      model.skipped = this.#around.ownersOf(event.partition).filter((owner) => downs.has(owner));
      if (model.endedUs !== null && !tracked.isAnswered) this.#endNot(tracked);
    }
    if (event.verb === "forward") {
      this.#name(tracked, event, null);
      tracked.courses = this.#earlyOf(node, event)?.courses ?? tracked.courses;
      model.needed = event.needed;
    } else {
      // A write may first read what it replaces. The R of that read is not its W.
      const needed = event.verb === "read" && model.verb !== "get" && !tracked.isAnswered ? model.needed : event.needed;
      const course = { coordinator: node, needed, ballot: null, decidedUs: null, votes: [], legs: [] };
      this.#begin(tracked, event, course);
      // An owner that begins after the end changes nothing of what led to it.
      if (event.handedBy === null || tracked.course === null || model.endedUs === null) this.#showCourse(tracked, course);
    }
    this.#mark(tracked);
  }

  /** What a request begins for. A node that starts again gives the numbers of its earlier life once more. */
  #begunFor(node: number, event: Of<"requestStarted">): Tracked[] {
    if (event.handedBy === null) {
      const known = this.#clients.get(clientOf(node, event.asker));
      // An operation goes from one request to the next in one turn, and its end is told in the turn that ends it.
      if (known?.model.endedUs === null || known?.model.endedUs === event.us) return [known];
      const early = this.#earlyOf(node, event);
      if (early === undefined || early.client !== null) return [];
      [early.model.entry, early.model.startedUs] = [node, event.us];
      return [early];
    }
    const known = this.#named(this.#around.placeOf(event.handedBy), event.asker);
    return known.flatMap(({ course, tracked }) => (course === null && tracked.keyWord === event.key ? [tracked] : []));
  }

  #earlyOf(entry: number, event: Of<"requestStarted">): Tracked | undefined {
    const early = this.#early.get(nameOf(entry, event.request));
    return early?.keyWord === event.key ? early : undefined;
  }

  /** A coordinator begins, or begins anew. */
  #begin(tracked: Tracked, name: Name, course: Course): void {
    tracked.courses.push(course);
    this.#name(tracked, name, course);
  }

  #showCourse(tracked: Tracked, course: Course): void {
    tracked.course = course;
    Object.assign(tracked.model, course);
    this.#mark(tracked);
  }

  #onNamed(event: OfNamed, named: Named): void {
    switch (event.kind) {
      case "replicaAsked":
        return this.#onReplicaAsked(event, named);
      case "replicaAnswered":
        return this.#onReplicaAnswered(event, named);
      case "requestEnded":
        return this.#onEnded(event, named);
      case "stamped":
        return this.#onStamped(event, named);
      case "balloted":
        return this.#onBalloted(event, named);
      default:
        return this.#onNamedAgain(event, named);
    }
  }

  #onReplicaAsked(event: Of<"replicaAsked">, { tracked, course }: Named): void {
    const node = this.#around.placeOf(event.member);
    if (course === null) {
      tracked.model.coordinator = tracked.course?.coordinator ?? node;
      return this.#mark(tracked);
    }
    const known = course.legs.find((leg) => leg.node === node);
    if (known === undefined) {
      this.#leg(tracked, course, node, event.us, {
        hedged: event.hedged,
        standsFor: event.standsFor === null ? null : this.#around.placeOf(event.standsFor),
      });
    } else {
      // Sent again: the leg keeps its beginning.
      known.hedged ||= event.hedged;
    }
    this.#mark(tracked);
  }

  #onReplicaAnswered(event: Of<"replicaAnswered">, { tracked, course }: Named): void {
    const asker = this.#around.placeOf(event.node);
    const node = this.#around.placeOf(event.member);
    if (course === null) {
      // An owner that did nothing is followed by another try.
      if (event.answer !== "ack" && event.answer !== "inDoubt") return;
      // Whose answer the entry has is what counts; of several at one owner, the one that it has decided.
      const there = tracked.courses.filter((one) => one.coordinator === node);
      const answered = there.findLast((one) => one.decidedUs !== null) ?? there.at(-1);
      if (answered !== undefined) this.#showCourse(tracked, answered);
      return;
    }
    const { answer } = event;
    // Only who was handed a put says so.
    if (answer === "behind" || answer === "inDoubt") return;
    const leg = course.legs.find((one) => one.node === node) ?? this.#leg(tracked, course, node, event.us, {});
    // Of several votes the last is meant: earlier ones may answer an earlier ballot.
    if (course.ballot !== null) {
      const earlier = course.votes.findIndex((vote) => vote.node === node);
      if (earlier >= 0) course.votes.splice(earlier, 1);
      leg.answeredUs = null;
    }
    leg.answeredUs ??= event.us;
    leg.answer = answer;
    if (node === asker) {
      leg.reachedUs ??= leg.askedUs;
      if (answer === "ack") this.#onAcknowledged(tracked, leg, event.us);
    }
    const isVote = answer !== "refused";
    if (isVote && !course.votes.some((vote) => vote.node === node)) {
      course.votes.push({ node, hinted: leg.role === "fallback", atUs: event.us });
    }
    this.#mark(tracked);
  }

  /** Owners vote, under a ballot that its coordinator has drawn. */
  #onBalloted({ ms, step }: Of<"balloted">, { tracked, course, sentUs }: Named): void {
    if (course === null) return;
    course.ballot = { ms, step, askedUs: step === 0 ? sentUs : null };
    // A read on which owners did not agree, and no write.
    if (tracked.isRead) tracked.model.verb = "get";
    if (tracked.course === course) this.#showCourse(tracked, course);
  }

  #onEnded(event: Of<"requestEnded">, { tracked, course }: Named): void {
    if (course !== null && event.outcome === "done") course.decidedUs ??= event.us;
    if (tracked.course !== null) tracked.model.decidedUs = tracked.course.decidedUs;
    // The owner's end is not the client's: the answer still has to travel to the entry. If that was not heard, it is all that is known.
    if (this.#around.placeOf(event.node) !== tracked.model.entry && tracked.client !== null) return this.#mark(tracked);
    // A write can be refused after its read is done. What its client was told stands.
    if (tracked.isAnswered && tracked.readNeeded !== undefined) return this.#mark(tracked);
    this.#end(tracked, event.us, event.outcome);
  }

  #onNamedAgain(event: Of<"restamped"> | Of<"plannedAgain">, { tracked, course }: Named): void {
    if (event.again === event.request) return;
    const name = { ...event, request: event.again };
    // Once it has ended it goes on for those that have not answered.
    if (course === null || tracked.model.endedUs !== null) return this.#name(tracked, name, course);
    const anew = { ...course, decidedUs: null, votes: [], legs: [] };
    this.#begin(tracked, name, anew);
    this.#showCourse(tracked, anew);
  }

  /** The put has its dot: the coordinator's own copy is on its way to the disk. */
  #onStamped(event: Of<"stamped">, { tracked, course }: Named): void {
    if (course === null || course.legs.some((leg) => leg.node === course.coordinator)) return;
    this.#leg(tracked, course, course.coordinator, event.us, {}).reachedUs = event.us;
    this.#mark(tracked);
  }

  #onCellMerged(event: Of<"cellMerged">): void {
    const node = this.#around.placeOf(event.node);
    for (const tracked of this.#running) {
      if (tracked.keyWord !== event.key || tracked.model.verb === "get" || tracked.model.coordinator !== node) continue;
      tracked.model.siblings = event.siblings;
      this.#mark(tracked);
    }
  }

  #onHintStored(event: Of<"hintStored">): void {
    const node = this.#around.placeOf(event.node);
    for (const tracked of this.#running) {
      if (tracked.keyWord !== event.key || tracked.model.partition !== event.partition) continue;
      const leg = tracked.model.legs.find((one) => one.node === node);
      if (leg === undefined) continue;
      leg.role = "fallback";
      leg.standsFor = this.#around.placeOf(event.target);
      for (const vote of tracked.model.votes) if (vote.node === node) vote.hinted = true;
      this.#mark(tracked);
    }
  }

  // --- what messages tell ---

  #onSent(event: Of<"sent">): void {
    if (event.request === 0n) return;
    const node = isAnswer(event.message) ? event.to : event.from;
    const all = this.#named(node, event.request);
    if (all.length === 0) this.#messages.wait(nameOf(node, event.request), event.id, event.us);
    for (const { tracked, course } of all) {
      this.#messages.claim(event.id, tracked.model.number);
      const leg = course?.legs.find((one) => one.node === event.from);
      if (leg === undefined) continue;
      // An owner that has not received the proposed value yet answers with a promise, and not with a vote.
      const isAck = event.message === MESSAGE.voted ? leg.reachedUs !== null : event.message === MESSAGE.writeAnswer;
      if (isAck) this.#onAcknowledged(tracked, leg, event.us);
    }
  }

  #onReceived(event: Of<"received">): void {
    if (ANSWERS.has(event.message)) return this.#onLateAnswer(event);
    if (!QUESTIONS.has(event.message)) return;
    for (const { tracked, course } of this.#named(event.from, event.request)) {
      const leg = course?.legs.find((one) => one.node === event.to);
      if (leg === undefined || leg.reachedUs !== null) continue;
      leg.reachedUs = event.us;
      this.#mark(tracked);
    }
  }

  /** A coordinator that has its quorum says nothing of further answers, but they come. */
  #onLateAnswer(event: Of<"received">): void {
    for (const { tracked, course } of this.#named(event.to, event.request)) {
      const leg = course?.legs.find((one) => one.node === event.from);
      if (leg === undefined || leg.answeredUs !== null || (event.message === MESSAGE.voted && leg.syncedUs === null)) continue;
      leg.answeredUs = event.us;
      // What a message says is not told; but who synced its copy has it.
      if (leg.syncedUs !== null) leg.answer ??= "ack";
      this.#mark(tracked);
    }
  }

  /** A copy is durable at the moment at which its node says so: the ack leaves in the turn that ends the sync. */
  #onAcknowledged(tracked: Tracked, leg: Leg, us: number): void {
    if (leg.syncedUs !== null) return;
    if (this.#syncs.onAcknowledged(leg.node, us, { tracked, leg })) this.#markSynced(tracked, leg, us);
  }

  #onLogSynced(node: number, us: number): void {
    for (const { tracked, leg } of this.#syncs.onSynced(node, us)) this.#markSynced(tracked, leg, us);
  }

  #markSynced(tracked: Tracked, leg: Leg, us: number): void {
    leg.syncedUs = us;
    this.#mark(tracked);
  }

  /** A node that stopped answers nobody: what clients had asked there ends with nobody knowing how. */
  #onCrashed(event: Of<"crashed">): void {
    if (event.how === "paused") return;
    this.#downs.delete(event.node);
    for (const tracked of this.#running) {
      if (tracked.model.entry !== event.node || (tracked.names.length === 0 && !tracked.isOp)) continue;
      this.#end(tracked, event.us, tracked.model.verb === "get" ? "notDone" : "unknown");
    }
  }

  // --- private parts ---

  #downsOf(node: number): Set<number> {
    const place = node === NODE_UNKNOWN ? node : this.#around.placeOf(node);
    let downs = this.#downs.get(place);
    if (downs === undefined) this.#downs.set(place, (downs = new Set()));
    return downs;
  }

  #end(tracked: Tracked, us: number, outcome: RequestModel["outcome"]): void {
    tracked.model.endedUs = us;
    tracked.model.outcome = outcome;
    this.#running.delete(tracked);
    this.#mark(tracked);
  }

  #onClients(tracked: Tracked, client: string): void {
    tracked.client = client;
    this.#clients.set(client, tracked);
  }

  /** Its node goes on with it. */
  #endNot(tracked: Tracked): void {
    [tracked.model.endedUs, tracked.model.outcome] = [null, "running"];
    this.#running.add(tracked);
  }

  /** What a node, by its place, calls so. */
  #named(place: number, request: bigint): readonly Named[] {
    return this.#byName.get(nameOf(place, request)) ?? [];
  }

  /** What gets its name in the same turn as others goes on together with them. */
  #name(tracked: Tracked, event: Name, course: Course | null): void {
    const place = this.#around.placeOf(event.node);
    const name = nameOf(place, event.request);
    const others = this.#named(place, event.request).filter((one) => one.atUs === event.us && one.tracked !== tracked);
    const sentUs = this.#messages.claimWaiting(name, tracked.model.number) ?? others[0]?.sentUs ?? null;
    tracked.names.push(name);
    this.#byName.set(name, [...others, { tracked, course, atUs: event.us, sentUs }]);
  }

  #leg(tracked: Tracked, course: Course, node: number, us: number, how: { hedged?: boolean; standsFor?: number | null }): Leg {
    const owners = this.#around.ownersOf(tracked.model.partition);
    const standsFor = how.standsFor ?? null;
    // Whoever tells of its asking says for whom it stands; new owners of a partition that moves stand for nobody.
    const isFallback = standsFor !== null || (how.standsFor === undefined && owners.length > 0 && !owners.includes(node));
    const leg: Leg = {
      node,
      role: isFallback ? "fallback" : "owner",
      standsFor,
      hedged: how.hedged ?? false,
      askedUs: us,
      // A node asks itself without a message.
      reachedUs: node === course.coordinator ? us : null,
      syncedUs: null,
      answeredUs: null,
      answer: null,
    };
    course.legs.push(leg);
    return leg;
  }

  #add(part: Pick<RequestModel, "verb" | "key" | "value" | "entry" | "partition" | "startedUs" | "needed">): Tracked {
    const model: RequestModel = {
      ...part,
      number: ++this.#number,
      coordinator: null,
      decidedUs: null,
      endedUs: null,
      outcome: "running",
      why: null,
      ballot: null,
      votes: [],
      legs: [],
      skipped: [],
      siblings: 0,
      received: null,
    };
    const tracked: Tracked = {
      model,
      shown: copyOf(model),
      ask: null,
      isOp: false,
      isAnswered: false,
      client: null,
      names: [],
      courses: [],
      course: null,
      keyWord: null,
      isRead: false,
    };
    this.#all.push(tracked);
    this.#running.add(tracked);
    if (this.#all.length > this.#countMax) this.#forgetOldest();
    this.#mark(tracked);
    return tracked;
  }

  #forgetOldest(): void {
    const oldest = this.#all.shift();
    if (oldest === undefined) return;
    for (const name of oldest.names) this.#byName.delete(name);
    if (oldest.ask !== null) this.#asks.delete(oldest.ask);
    if (oldest.client !== null) this.#clients.delete(oldest.client);
    this.#running.delete(oldest);
    this.#changed.delete(oldest);
  }

  #mark(tracked: Tracked): void {
    this.#changed.add(tracked);
    this.#isChanged = true;
  }
}

function copyOf(model: RequestModel): RequestModel {
  return {
    ...model,
    votes: model.votes.map((vote) => ({ ...vote })),
    legs: model.legs.map((leg) => ({ ...leg })),
    skipped: [...model.skipped],
  };
}

function putName(us: number, node: number, key: string): string {
  return `${us} ${node} ${key}`;
}

/** What a client calls a request at its entry. */
function clientOf(entry: number, client: bigint): string {
  return `${entry}/${client}`;
}

/** What a node calls a request. */
function nameOf(place: number, request: bigint): string {
  return `${place}/${request}`;
}
