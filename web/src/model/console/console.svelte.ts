/** A console for Redis commands: its input, history and transcript, and a client for each node. A `Backend` connects it to a cluster. */
import type { Connection, ConnectionEvents } from "../../engine/reply.ts";
import { Client, type Typed } from "./client.svelte.ts";
import { ENTRY_COUNT_MAX, Entry } from "./entry.svelte.ts";
import { type Hint, type Syntax, SYNTAX, helpOf, hintOf } from "./hints.ts";
import { History } from "./history.ts";
import { masked, namesOf, parseLine } from "./line.ts";

const INPUT_LENGTH_MAX = 1_000_000;

export interface Backend {
  kind: "simulated" | "live";
  connect(node: number, events: ConnectionEvents): Connection;
}

/** Why nothing of the input was sent. */
export type Refusal = { kind: "quotes"; line: number } | { kind: "tooLong"; max: number };

export class Console {
  input = $state("");
  refusal = $state.raw<Refusal | null>(null);
  entries = $state.raw<readonly Entry[]>([]);
  /** The commands that hints know. */
  syntax = $state.raw<Syntax>(SYNTAX);
  /** That of the chosen node. */
  client: Client;
  readonly #clients: Client[] = [];
  readonly #backend: Backend;
  readonly #history: History;

  constructor(backend: Backend) {
    this.#backend = backend;
    this.#history = new History(backend.kind);
    this.client = $state.raw(this.#clientOf(0));
  }

  get hint(): Hint | null {
    return hintOf(this.input, this.syntax);
  }

  /** Goes on through another node, in the same database. A command that runs at the former node goes on waiting. */
  choose(node: number): void {
    const client = this.#clientOf(node);
    if (client.state === "idle" && !client.isInMulti) client.database = this.client.database;
    this.client = client;
  }

  /** Sends each line of the input, or none if one cannot be parsed. */
  submit(): void {
    this.refusal = this.run(this.input);
    if (this.refusal === null) this.input = "";
  }

  run(text: string): Refusal | null {
    if (text.length > INPUT_LENGTH_MAX) return { kind: "tooLong", max: INPUT_LENGTH_MAX };
    const commands: Typed[] = [];
    for (const [index, line] of text.split("\n").entries()) {
      const words = parseLine(line);
      if (words === null) return { kind: "quotes", line: index + 1 };
      const names = namesOf(words);
      if (words.length > 0) commands.push({ line: masked(names) ?? line, words, names });
    }
    this.#history.add(commands.filter(({ names }) => masked(names) === null).map(({ line }) => line));
    this.client.send(commands.filter((typed) => !this.#runLocally(typed)));
    return null;
  }

  recall(to: "older" | "newer"): void {
    this.input = this.#history.move(to, this.input);
    this.refusal = null;
  }

  checkConnections(): void {
    for (const client of this.#clients) client.checkConnection();
  }

  /** `CLEAR` and `HELP` are the console's own, as in redis-cli. */
  #runLocally({ line, names: [name, ...rest] }: Typed): boolean {
    if (name === "CLEAR") this.entries = this.entries.filter(({ state }) => state === "running");
    if (name !== "HELP") return name === "CLEAR";
    const entry = new Entry({ prompt: this.client.prompt, line });
    const text = helpOf(rest, this.syntax);
    if (text === "") entry.note = "noHelp";
    else entry.reply = { text, omittedItems: 0, omittedBytes: 0 };
    this.#show(entry);
    return true;
  }

  #clientOf(node: number): Client {
    const known = this.#clients.find(({ prompt }) => prompt.node === node);
    if (known !== undefined) return known;
    const client = new Client(node, (events) => this.#backend.connect(node, events), (entry) => this.#show(entry));
    this.#clients.push(client);
    return client;
  }

  #show(entry: Entry): void {
    const extra = this.entries.length + 1 - ENTRY_COUNT_MAX;
    this.entries = [...this.entries.filter((one, at) => at >= extra || one.state === "running"), entry];
  }
}
