/** The console of the page's simulated cluster. In *Side by side* each command goes to both clusters. */
import { type CallResult, type Connection, NOT_SENT, NO_REPLY } from "../../engine/reply.ts";
import type { Simulated } from "../simulated.svelte.ts";
import type { Twin } from "../twin.svelte.ts";
import { Console } from "./console.svelte.ts";
import { syntaxOf } from "./hints.ts";
import { masked, namesOf } from "./line.ts";

export interface Playground {
  cluster: Simulated;
  twin(): Twin | null;
  /** A line was added to the cluster's script. */
  onChange(): void;
}

export function simulatedConsole(playground: Playground): Console {
  let count = 0;
  const learnCommands = async (): Promise<void> => {
    const names = await playground.cluster.commands();
    if (names !== null) model.syntax = syntaxOf(names);
  };
  const model = new Console({
    kind: "simulated",
    connect: (node) => {
      // The console may have opened before the cluster was loaded.
      void learnCommands();
      return new SimulatedConnection(playground, ++count, node);
    },
  });
  void learnCommands();
  return model;
}

class SimulatedConnection implements Connection {
  readonly #playground: Playground;
  readonly #number: number;
  readonly #node: number;
  readonly #openedUs: number;
  readonly #identity: object;
  readonly #twinIdentity: object | undefined;
  #isClosed = false;
  #resolve: (result: CallResult) => void = () => undefined;

  constructor(playground: Playground, number: number, node: number) {
    this.#playground = playground;
    this.#number = number;
    this.#node = node;
    this.#openedUs = playground.cluster.shown.nowUs;
    this.#identity = playground.cluster.identity;
    this.#twinIdentity = playground.twin()?.identity;
  }

  /** Also when its node has died, or a cluster has been replaced or added: that one does not know this connection. */
  get isClosed(): boolean {
    const { cluster } = this.#playground;
    const twin = this.#playground.twin();
    const hasDied = cluster.shown.marks.some((mark) => mark.kind === "crash" && mark.how !== "paused" && mark.node === this.#node && mark.fromUs > this.#openedUs);
    return this.#isClosed || hasDied || cluster.identity !== this.#identity || (twin !== null && twin.identity !== this.#twinIdentity);
  }

  call(words: readonly Uint8Array[]): Promise<CallResult> {
    // Each call is written into the script, and so into shared links.
    if (masked(namesOf(words)) !== null) return Promise.resolve({ ...NOT_SENT, cause: "noUsers" });
    // `put` is the word that the page teaches.
    const sent = namesOf(words)[0] === "PUT" ? words.with(0, new TextEncoder().encode("SET")) : words;
    const call = { connection: this.#number, through: this.#node, words: sent };
    const twin = this.#playground.twin();
    const second = twin === null ? {} : { other: new Promise<CallResult>((resolve) => twin.do((cluster) => resolve(cluster.call(call)))) };
    return new Promise((resolve) => {
      this.#resolve = resolve;
      void this.#playground.cluster.call(call).then((result) => {
        this.#isClosed ||= result.reply === null;
        resolve({ ...result, ...second });
      });
      this.#playground.onChange();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#resolve(NO_REPLY);
    this.#playground.cluster.disconnect(this.#number);
    this.#playground.twin()?.do((cluster) => cluster.disconnect(this.#number));
    this.#playground.onChange();
  }
}
