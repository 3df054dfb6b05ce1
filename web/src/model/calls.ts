/**
 * The Redis commands of a simulated run, and which of them a request on a key belongs to.
 *
 * Events name no command. So a request is matched by its node, key and time with what the page or the script has sent.
 */
import { type CallResult, type Reply, canBlock } from "../engine/reply.ts";
import type { Sent } from "../engine/script.ts";
import { textOf, tracedKey } from "./trace.ts";

const CALL_COUNT_MAX = 2_000;

/** A reply with strings as text. An error is its line. */
export type ReplyValue = string | number | null | ReplyValue[];

export interface CallModel {
  /** The command's name in capitals, then its arguments. */
  words: readonly string[];
  /** The node that the client asked. */
  entry: number;
  database: number;
  startedUs: number;
  /** `replayed`: a script has sent it, so the page gets no reply. */
  outcome: CallResult["outcome"] | "running" | "replayed";
  reply: ReplyValue;
}

interface Tracked {
  model: CallModel;
  /** The words that may be keys, by what events call them. `EXEC` has those of its transaction. */
  keys: Map<string, string>;
  /** When its connection sent the next command, or closed. */
  untilUs: number;
}

interface Connection {
  database: number;
  /** The arguments since `MULTI`; `null` outside a transaction. */
  queued: string[] | null;
  last: Tracked | null;
}

export class Calls {
  /** Oldest first, with those that the script has yet to send. Replaced when one changes. */
  models: readonly CallModel[] = [];
  #all: Tracked[] = [];
  readonly #connections = new Map<string, Connection>();
  /** When a script's own put, get or del begins. */
  readonly #plainUs = new Set<number>();

  add(lines: readonly Sent[]): void {
    for (const line of lines) this.#add(line);
    this.#all = this.#all.sort((one, other) => one.model.startedUs - other.model.startedUs).slice(-CALL_COUNT_MAX);
    this.models = this.#all.map(({ model }) => model);
  }

  #add({ atUs, node, connection: name, words: bytes }: Sent): void {
    if (name === null) return void this.#plainUs.add(atUs);
    const connection = this.#connections.get(name) ?? { database: 0, queued: null, last: null };
    this.#connections.set(name, connection);
    if (connection.last !== null) connection.last.untilUs = atUs;
    const [first, ...rest] = bytes.map(textOf);
    if (first === undefined) return;
    const command = first.toUpperCase();
    const { database, queued } = connection;
    const keys = new Map((command === "EXEC" ? (queued ?? []) : rest).map((word) => [tracedKey(word), word]));
    const outcome = name.startsWith("c") ? "replayed" : "running";
    connection.last = { model: { words: [command, ...rest], entry: node, database, startedUs: atUs, outcome, reply: null }, keys, untilUs: Infinity };
    this.#all.push(connection.last);
    if (command === "MULTI") connection.queued ??= [];
    else if (command === "EXEC" || command === "DISCARD") connection.queued = null;
    else if (queued !== null) connection.queued = queued.concat(rest);
    else if (command === "SELECT" && /^[01]$/.test(rest.join(" "))) connection.database = Number(rest[0]);
  }

  replied(startedUs: number, { outcome, reply }: CallResult): void {
    const tracked = this.#all.find(({ model }) => model.startedUs === startedUs && model.outcome === "running");
    if (tracked === undefined) return;
    tracked.model = { ...tracked.model, outcome, reply: reply === null ? null : valueOf(reply) };
    this.models = this.#all.map(({ model }) => model);
  }

  /** The command for which a node begins a request, and the whole key; `null` for a plain put, get or del. */
  causeOf(node: number, key: string, us: number): { call: CallModel; key: string } | null {
    if (this.#plainUs.has(us)) return null;
    const open = this.#all.filter(({ model, untilUs }) => model.entry === node && model.startedUs <= us && us < untilUs).reverse();
    const naming = open.filter(({ keys }) => keys.has(key));
    // A request that begins later than its command is most likely that of a blocked command that woke up.
    const found = open.find(({ model }) => model.startedUs === us) ?? naming.find(({ model }) => canBlock(model.words[0] ?? "")) ?? naming[0];
    return found === undefined ? null : { call: found.model, key: found.keys.get(key) ?? key };
  }
}

function valueOf(reply: Reply): ReplyValue {
  if ("items" in reply) return reply.items.map(valueOf);
  if ("bytes" in reply) return textOf(reply.bytes);
  return reply.kind === "nil" ? null : reply.kind === "integer" ? Number(reply.text) : reply.text;
}
