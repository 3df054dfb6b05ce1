/**
 * A search for the largest keys of a partition. It reads the partition's data,
 * so it pauses after a while.
 */
import { type Failure, type LargestKeys, admin } from "../../engine/admin.ts";
import { isSameWord } from "../../engine/words.ts";

const KEY_COUNT = 5;
/** An owner works for about 0.2 seconds on each. */
const REQUEST_COUNT_MAX = 10;

export class Largest {
  keys = $state.raw<LargestKeys["keys"]>([]);
  /** The share of the partition that has been searched. */
  progress = $state(0);
  failure = $state.raw<Failure | null>(null);
  isRunning = $state(false);
  readonly #database: number;
  readonly #partition: number;
  #cursor = $state<number | null>(0);
  #isStopped = false;

  constructor(database: number, partition: number) {
    this.#database = database;
    this.#partition = partition;
  }

  get isComplete(): boolean {
    return this.#cursor === null;
  }

  async findMore(): Promise<void> {
    if (this.isRunning) return;
    [this.isRunning, this.failure] = [true, null];
    for (
      let count = 0;
      count < REQUEST_COUNT_MAX && this.#cursor !== null && !this.#isStopped;
      count++
    ) {
      const answer = await admin.largestKeys(
        this.#database,
        this.#partition,
        this.#cursor,
      );
      if (!answer.ok) {
        this.failure = answer.failure;
        break;
      }
      const { keys, cursor, progress } = answer.value;
      const known = this.keys.filter(
        (one) => !keys.some(({ key }) => isSameWord(key, one.key)),
      );
      this.keys = [...known, ...keys]
        .sort((one, other) => other.bytes - one.bytes)
        .slice(0, KEY_COUNT);
      [this.#cursor, this.progress] = [cursor, progress];
    }
    this.isRunning = false;
  }

  stop(): void {
    this.#isStopped = true;
  }
}
