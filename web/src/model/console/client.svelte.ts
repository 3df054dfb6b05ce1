/**
 * The console's client of one node. It sends typed commands one after another, and tracks the state of its connection.
 *
 * It never sends a command twice. After a lost connection it drops the commands that wait, because they may rely on a `MULTI`,
 * a `WATCH` or a login that is gone. A new connection gets only the database back.
 */
import { type CallResult, type Connection, type ConnectionEvents, NOT_SENT, type Reply, canBlock } from "../../engine/reply.ts";
import { ENTRY_COUNT_MAX, Entry, type Note, type Prompt } from "./entry.svelte.ts";
import { printReply } from "./print.ts";

export interface Typed {
  /** As it is shown, without a password. */
  line: string;
  words: readonly Uint8Array[];
  /** The words in capitals. */
  names: readonly string[];
}

/** If one of these fails, the commands after it would mean something else. An unknown command may be one of them, mistyped. */
const PREPARING = ["SELECT", "MULTI", "WATCH", "AUTH", "HELLO"];
/** Published messages are shown in batches, so that a busy channel does not freeze the page. */
const PUSH_BATCH_MS = 200;

export class Client {
  database = $state(0);
  isInMulti = $state(false);
  /** `blocked`: the command may wait for another client. `FLUSHDB` and `FLUSHALL` wait for `confirm` or `cancel`. */
  state = $state<"idle" | "running" | "blocked" | "subscribed" | "FLUSHDB" | "FLUSHALL">("idle");
  waiting = $state.raw<readonly Typed[]>([]);
  readonly #node: number;
  readonly #connect: (events: ConnectionEvents) => Connection;
  readonly #show: (entry: Entry) => void;
  #connection: Connection | null = null;
  /** The database that the connection is in. */
  #selected = 0;
  #isWatching = false;
  #hasLoggedIn = false;
  readonly #pushed: Reply[] = [];
  #running: Entry | null = null;

  constructor(node: number, connect: (events: ConnectionEvents) => Connection, show: (entry: Entry) => void) {
    this.#node = node;
    this.#connect = connect;
    this.#show = show;
  }

  get prompt(): Prompt {
    return { node: this.#node, database: this.database, isInMulti: this.isInMulti };
  }

  send(commands: readonly Typed[]): void {
    // These were typed for a transaction or a user that is gone, and the reader has not been told yet.
    const isLost = this.checkConnection();
    this.waiting = [...this.waiting, ...commands];
    if (isLost) this.#dropWaiting();
    else if (this.state === "idle") this.#next();
  }

  /** Sends the flush that was asked about. */
  confirm(): void {
    this.checkConnection();
    if (this.state.startsWith("FLUSH")) this.#next(true);
  }

  /** Drops the commands that wait. If one runs, closes the connection, as Ctrl-C does in redis-cli. */
  cancel(): void {
    if (this.#running !== null) this.#running.note = "cancelled";
    if (this.#running !== null || this.state === "subscribed") this.#connection?.close();
    else this.state = "idle";
    this.#dropWaiting();
    this.checkConnection();
  }

  /** Notices a closed connection. Returns whether any of its state was lost. */
  checkConnection(): boolean {
    // A running command gets its result first.
    if (this.#running !== null || this.#connection?.isClosed !== true) return false;
    const lost: Note[] = [];
    if (this.isInMulti || this.#isWatching) lost.push(this.isInMulti ? "lostMulti" : "lostWatch");
    if (this.#hasLoggedIn) lost.push("lostLogin");
    if (this.state === "subscribed") lost.push("lostSubscription");
    for (const note of lost) this.#add(null).note = note;
    this.#dropWaiting();
    this.#connection = null;
    this.#reset();
    this.state = "idle";
    return lost.length > 0;
  }

  #next(isConfirmed = false): void {
    const typed = this.waiting[0];
    if (typed === undefined) return;
    const [name = ""] = typed.names;
    if ((name === "FLUSHDB" || name === "FLUSHALL") && !isConfirmed) {
      this.state = name;
      return;
    }
    this.waiting = this.waiting.slice(1);
    this.state = canBlock(name) && !this.isInMulti ? "blocked" : "running";
    void this.#run(typed);
  }

  async #run(typed: Typed): Promise<void> {
    const { names } = typed;
    const [name = ""] = names;
    const entry = (this.#running = this.#add(typed));
    entry.state = "running";
    const { outcome, reply, cause, other } = await this.#call(typed);
    const error = reply?.kind === "error" ? reply.text : null;
    // Behind MULTI a command is only queued, and a lost connection discards the queue.
    entry.state = outcome === "unknown" && this.isInMulti && name !== "EXEC" ? "notDone" : outcome;
    entry.reply = reply === null ? null : printReply(reply, names);
    entry.isError = error !== null;
    entry.note ??= cause ?? adviceOf(error ?? "");
    void other?.then((result) => {
      const printed = result.reply === null ? null : printReply(result.reply, names);
      if (printed?.text !== entry.reply?.text) entry.otherReply = printed;
    });
    const isDone = outcome === "done" && error === null;
    const isSubscribed = isDone && !this.isInMulti && /^[PS]?SUBSCRIBE$/.test(name);
    this.#track(names, isDone, error ?? "");
    this.#running = null;
    this.state = isSubscribed ? "subscribed" : "idle";
    this.checkConnection();
    const mayPrepare = PREPARING.includes(name) || (!this.isInMulti && error?.startsWith("ERR unknown command") === true);
    if (outcome === "unknown" || (!isDone && mayPrepare)) this.#dropWaiting();
    if (!isSubscribed) this.#next();
  }

  async #call({ words, names: [name] }: Typed): Promise<CallResult> {
    const connection = (this.#connection ??= this.#connect({
      onPush: (reply) => this.#onPush(reply),
      onClose: () => this.checkConnection(),
    }));
    if (this.#selected !== this.database && name !== "SELECT" && name !== "AUTH") {
      const result = await connection.call(["SELECT", String(this.database)].map((word) => new TextEncoder().encode(word)));
      if (result.outcome !== "done") return { ...result, outcome: "notDone" };
      if (connection.isClosed) return NOT_SENT;
      this.#selected = this.database;
    }
    return connection.call(words);
  }

  /** Follows what a command has changed in the connection. */
  #track([name, ...rest]: readonly string[], isDone: boolean, error: string): void {
    const isEnded = name === "EXEC" ? rest.length === 0 || error.startsWith("EXECABORT") : name === "DISCARD" && isDone;
    if (this.isInMulti && isEnded) this.isInMulti = this.#isWatching = false;
    if (!isDone) return;
    if (name === "QUIT") this.#connection?.close();
    if (name === "RESET") {
      this.#reset();
      this.database = 0;
    }
    if (this.isInMulti) return;
    if (name === "MULTI") this.isInMulti = true;
    if (name === "SELECT") this.database = this.#selected = Number(rest[0]);
    if (name === "WATCH" || name === "UNWATCH") this.#isWatching = name === "WATCH";
    if (name === "AUTH" || (name === "HELLO" && rest.includes("AUTH"))) this.#hasLoggedIn = true;
  }

  #reset(): void {
    this.isInMulti = this.#isWatching = this.#hasLoggedIn = false;
    this.#selected = 0;
  }

  /** They become one entry, so that a long paste does not push the cause out of the transcript. */
  #dropWaiting(): void {
    if (this.waiting.length === 0) return;
    const entry = this.#add({ line: this.waiting.map(({ line }) => line).join("\n") });
    [entry.state, entry.note, this.waiting] = ["notDone", "notSent", []];
  }

  #onPush(reply: Reply): void {
    if (this.#pushed.length === 0) setTimeout(() => this.#showPushed(), PUSH_BATCH_MS);
    if (this.#pushed.push(reply) > ENTRY_COUNT_MAX) this.#pushed.shift();
  }

  #showPushed(): void {
    for (const reply of this.#pushed.splice(0)) this.#add(null).reply = printReply(reply);
  }

  #add(typed: Pick<Typed, "line"> | null): Entry {
    this.#showPushed();
    const entry = new Entry(typed === null ? null : { prompt: this.prompt, line: typed.line });
    this.#show(entry);
    return entry;
  }
}

function adviceOf(error: string): Note | null {
  if (error.startsWith("CROSSSLOT")) return "needsTag";
  return error.startsWith("NOAPSAFE") && error.includes("SELECT 1") ? "needsStrong" : null;
}
