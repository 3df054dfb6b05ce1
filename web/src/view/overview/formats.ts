/** Times and rates as the Overview and the Keys view write them. */
import { number, shown } from "../../messages/index.svelte.ts";
import { t } from "../../messages/overview.ts";
import type { Measure } from "../../model/overview/heat.ts";
import { size } from "../names.ts";

const UNITS = [["day", 86_400_000], ["hour", 3_600_000], ["minute", 60_000]] as const;

/** "in 5 minutes", "3 hours ago". */
export function relative(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, unitMs]) => Math.abs(ms) >= 2 * unitMs) ?? (["second", 1_000] as const);
  return new Intl.RelativeTimeFormat(shown.language).format(Math.round(ms / unitMs), unit);
}

/** In UTC, as the nodes' logs have it. A key may expire later than any date. */
export function moment(ms: number): string {
  const date = new Date(ms);
  return Number.isNaN(date.getTime()) ? `${number(ms)} ms` : date.toISOString().replace("T", " ").replace("Z", " UTC");
}

export function expiry(endsMs: number | null, nowMs: number): string {
  return endsMs === null ? t("keys.never") : `${moment(endsMs)} (${relative(endsMs - nowMs)})`;
}

export function duration(us: number): string {
  return us >= 1_000_000 ? `${rounded(us / 1_000_000)} s` : `${rounded(us / 1_000)} ms`;
}

/** A load for each second, with its unit. */
export function load(measure: Measure, rate: number): string {
  const amount = { requests: rounded, time: duration, bytes: (bytes: number) => size(Math.ceil(bytes)) }[measure](rate);
  return t("load.rate", { amount });
}

/** What is not zero is never shown as zero. */
export function rounded(value: number): string {
  return number(value >= 100 ? Math.round(value) : Number(value.toPrecision(2)));
}
