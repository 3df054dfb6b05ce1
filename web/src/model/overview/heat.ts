/** Turns the heat of a database into the rows of a table. */
import { type Heat, type PartitionHeat, rateOf } from "../../engine/heat.ts";

export { MEASURES, type Heat, type Measure } from "../../engine/heat.ts";

export type Order = "load" | "size";

/** A strip has so many steps, and its heat so many levels. */
export const STEP_COUNT = 60;
export const LEVEL_COUNT = 6;

export interface HeatRow {
  keys: number | null;
  bytes: number | null;
  /** For each second, of late. */
  rate: number;
  /** Of the whole database's rate, from 0 to 1. */
  share: number;
  /**
   * One for each step, from 0 for nothing to `LEVEL_COUNT` for the table's
   * peak.
   */
  levels: number[];
}

export interface HeatTable {
  partitions: (HeatRow & Pick<PartitionHeat, "partition" | "owners">)[];
  /** The partitions that are not listed. Its levels are those of their mean. */
  rest: (HeatRow & { count: number }) | null;
  /** A node's size is that of the partitions that it owns. */
  nodes: (HeatRow & { name: string })[];
  rate: number;
  /** The highest rate of a partition in any step. */
  peak: number;
}

const sum = (values: readonly number[]): number =>
  values.reduce((total, value) => total + value, 0);
const peakOf = (values: readonly number[]): number =>
  values.reduce((peak, value) => Math.max(peak, value), 0);

function sizeOf(
  rows: readonly PartitionHeat[],
): Pick<HeatRow, "keys" | "bytes"> {
  const total = (name: "keys" | "bytes"): number | null =>
    rows.some((row) => row[name] === null)
      ? null
      : sum(rows.map((row) => row[name] ?? 0));
  return { keys: total("keys"), bytes: total("bytes") };
}

/**
 * Lists the first `count` partitions, and the selected one. By load, half of
 * them are the busiest now. The others have the highest steps, so a past burst
 * stays in sight.
 */
export function heatTable(
  heat: Heat,
  order: Order,
  count: number,
  selected: number | null,
): HeatTable {
  const seconds = heat.step_seconds;
  const rate = sum(
    heat.partitions.map(({ values }) => rateOf(values, seconds)),
  );
  const loadOf = (
    values: readonly number[],
    top: number,
  ): Pick<HeatRow, "rate" | "share" | "levels"> => {
    const own = rateOf(values, seconds);
    return {
      rate: own,
      share: rate > 0 ? own / rate : 0,
      levels: values.map((value) =>
        value > 0 ? Math.ceil((LEVEL_COUNT * value) / top) : 0,
      ),
    };
  };
  const ranked = heat.partitions.map((row) => ({
    row,
    rate: rateOf(row.values, seconds),
    peak: peakOf(row.values),
    size: row.bytes ?? row.keys ?? 0,
  }));
  const by =
    (name: "rate" | "peak") =>
    (one: (typeof ranked)[number], other: (typeof ranked)[number]): number =>
      (order === "load" ? other[name] - one[name] : 0) || other.size - one.size;
  ranked.sort(by("rate"));
  const first =
    order === "load"
      ? ranked.slice(0, count / 2).filter((one) => one.rate > 0)
      : [];
  const chosen = new Set(
    [...new Set([...first, ...ranked.toSorted(by("peak"))])].slice(0, count),
  );
  const peak = peakOf(ranked.map((one) => one.peak));
  const isListed = (one: (typeof ranked)[number]): boolean =>
    chosen.has(one) || one.row.partition === selected;
  const others = ranked.filter((one) => !isListed(one)).map(({ row }) => row);
  const steps = (others[0]?.values ?? []).map((_, step) =>
    sum(others.map(({ values }) => values[step] ?? 0)),
  );
  const nodePeak = peakOf(heat.nodes.map(({ values }) => peakOf(values)));
  const ownedBy = (name: string): PartitionHeat[] =>
    heat.partitions.filter(({ owners }) => owners.includes(name));
  return {
    partitions: ranked.filter(isListed).map(({ row: { values, ...row } }) => ({
      ...row,
      ...loadOf(values, peak),
    })),
    rest:
      others.length === 0
        ? null
        : {
            count: others.length,
            ...sizeOf(others),
            ...loadOf(steps, peak * others.length),
          },
    nodes: heat.nodes.map(({ name, values }) => ({
      name,
      ...sizeOf(ownedBy(name)),
      ...loadOf(values, nodePeak),
    })),
    rate,
    peak: peak / seconds,
  };
}
