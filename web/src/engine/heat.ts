/**
 * The answer of `GET /heat`, which the Load view and the live ring both show.
 */
import { amount, list, object, orNull, text } from "./readers.ts";

export const MEASURES = ["requests", "time", "bytes"] as const;
export type Measure = (typeof MEASURES)[number];

/**
 * The present load is the mean of so many steps: 30 seconds, as for the hottest
 * keys.
 */
export const RECENT_STEP_COUNT = 6;

export interface PartitionHeat {
  partition: number;
  owners: string[];
  keys: number | null;
  bytes: number | null;
  /** One for each step, the oldest first. Times are microseconds. */
  values: number[];
}

export interface Heat {
  step_seconds: number;
  partitions: PartitionHeat[];
  /** The same load by the member that has counted it. */
  nodes: { name: string; values: number[] }[];
  silent: string[];
}

export const heat = object<Heat>({
  step_seconds: amount,
  partitions: list(
    object<PartitionHeat>({
      partition: amount,
      owners: list(text),
      keys: orNull(amount),
      bytes: orNull(amount),
      values: list(amount),
    }),
  ),
  nodes: list(
    object<Heat["nodes"][number]>({ name: text, values: list(amount) }),
  ),
  silent: list(text),
});

/** The mean of the recent steps, for each second. */
export function rateOf(values: readonly number[], stepSeconds: number): number {
  const recent = values.slice(-RECENT_STEP_COUNT);
  return (
    recent.reduce((sum, value) => sum + value, 0) /
    (Math.max(1, recent.length) * stepSeconds)
  );
}
