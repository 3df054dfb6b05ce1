/** One search of the Keys view. Keys lie in the order of their hashes, so even a prefix takes a scan of the whole database. */
import { type Failure, type KeyDetail, type KeyRow, admin } from "../../engine/admin.ts";
import { type Word, isSameWord } from "../../engine/words.ts";
import { type KeysAddress, isPattern } from "./address.ts";

/** A search pauses when it has so many more keys. */
const FOUND_COUNT = 500;

export class Search {
  by = $state<"prefix" | "pattern">("prefix");
  /** Each with the node's time when it was read. */
  found = $state.raw<readonly (KeyRow & { now_ms: number })[]>([]);
  /** Where it goes on; `null` at the end. */
  cursor = $state<string | null>("");
  /** The part of the database that was searched, from 0 to 1. */
  progress = $state(0);
  failure = $state.raw<Failure | null>(null);
  /** The answer to an earlier run is dropped. */
  #run = $state.raw<symbol | null>(null);
  readonly #address: KeysAddress;

  constructor(address: KeysAddress) {
    this.#address = address;
    if (isPattern(address)) this.by = "pattern";
  }

  get isRunning(): boolean {
    return this.#run !== null;
  }

  async findMore(): Promise<void> {
    const { database, query, type } = this.#address;
    const [run, wanted] = [Symbol("run"), this.found.length + FOUND_COUNT];
    this.#run = run;
    this.failure = null;
    while (this.cursor !== null && this.found.length < wanted) {
      const answer = await admin.keys(database, this.by, query, type, this.cursor);
      if (this.#run !== run) return;
      if (!answer.ok) {
        this.failure = answer.failure;
        break;
      }
      const { keys, cursor, now_ms, progress } = answer.value;
      if (keys.length > 0) this.found = [...this.found, ...keys.map((row) => ({ ...row, now_ms }))];
      // `page?id=` or `list[0]` was probably no pattern. One that ends in `*` was, and is not worth a second scan.
      const isPrefixNext = cursor === null && this.by === "pattern" && this.found.length === 0 && !query.endsWith("*");
      if (isPrefixNext) this.by = "prefix";
      this.cursor = isPrefixNext ? "" : cursor;
      this.progress = isPrefixNext ? 0 : progress;
    }
    this.stop();
  }

  stop(): void {
    this.#run = null;
  }

  /** Brings the row of a key up to date. */
  onRead(key: Word, { held, refusal, now_ms }: KeyDetail): void {
    if (refusal !== null) return;
    const rows = held === null ? [] : [{ key, type: held.type, length: held.length, expires_at_ms: held.expires_at_ms, now_ms }];
    this.found = this.found.flatMap((row) => (isSameWord(row.key, key) ? rows : [row]));
  }
}
