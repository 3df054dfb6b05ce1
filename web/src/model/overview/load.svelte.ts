/**
 * The state of the Load view: the heat of a database, and what is known of one
 * of its partitions.
 */
import {
  type Answer,
  type HotKeys,
  type SlowLog,
  admin,
} from "../../engine/admin.ts";
import type { Heat, Measure } from "../../engine/heat.ts";
import { Largest } from "./largest.svelte.ts";
import { poll } from "./poll.ts";

export type { HotKeys } from "../../engine/admin.ts";

const EVERY_MS = 5_000;

export class Load {
  heat = $state.raw<Answer<Heat> | null>(null);
  hot = $state.raw<Answer<HotKeys> | null>(null);
  /** These two are those of the selected partition. */
  slow = $state.raw<Answer<SlowLog> | null>(null);
  largest = $state.raw<Largest | null>(null);

  /** Follows the heat of a database. Returns what ends that. */
  watchHeat(database: number, measure: Measure): () => void {
    const end = poll(
      () => admin.heat(database, measure),
      EVERY_MS,
      (answer) => (this.heat = answer),
    );
    return () => {
      end();
      this.heat = null;
    };
  }

  /**
   * Follows the keys and commands of a partition, or only the hottest keys of a
   * whole database. Returns what ends that.
   */
  watchKeys(database: number, partition: number | null): () => void {
    const ends = [
      poll(
        () => admin.hotKeys(database, partition),
        EVERY_MS,
        (answer) => (this.hot = answer),
      ),
    ];
    if (partition !== null) {
      const largest = (this.largest = new Largest(database, partition));
      void largest.findMore();
      ends.push(
        poll(
          () => admin.slowLogOf(database, partition),
          EVERY_MS,
          (answer) => (this.slow = answer),
        ),
        () => largest.stop(),
      );
    }
    return () => {
      for (const end of ends) end();
      [this.hot, this.slow, this.largest] = [null, null, null];
    };
  }
}
