<!-- Requests, errors and response times of the last 15 minutes. A time is the upper bound of its histogram bucket. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import { ticksUpTo } from "../../model/overview/axis.ts";
  import type { Answer, History } from "../../model/overview/overview.svelte.ts";
  import Chart from "./Chart.svelte";
  import Failed from "./Failed.svelte";
  import { duration, rounded } from "./formats.ts";
  import Silent from "./Silent.svelte";

  let { history }: { history: Answer<History> | null } = $props();
  const WINDOW_SECONDS = 900;

  function timeOf(bounds: readonly number[], bucket: number | null | undefined): string {
    if (bucket === null || bucket === undefined) return "–";
    const bound = bounds[bucket];
    return bound === undefined ? `> ${duration(bounds.at(-1) ?? 0)}` : `≤ ${duration(bound)}`;
  }
</script>

<section>
  <h2>{t("overview.load")}</h2>
  {#if history?.ok === false}
    <Failed failure={history.failure} />
  {:else if history?.value.points.length === 0}
    <p class="m">{t("overview.firstStep")}</p>
  {:else if history !== null}
    {const { points, step_seconds: step, bounds_us: bounds, silent } = $derived(history.value)}
    {const last = $derived(points.at(-1))}
    {const slowest = $derived(Math.max(-1, ...points.map(({ p99 }) => p99 ?? -1)))}
    {const stride = $derived(Math.max(1, Math.ceil((slowest + 1) / 4)))}
    {const heights = $derived((name: "p50" | "p99") => points.map((point) => (point[name] === null ? null : point[name] + 1)))}
    <div class="charts">
      {#each [["requests", "owner"], ["errors", "down"]] as const as [name, role] (name)}
        {const values = $derived(points.map((point) => point[name] / step))}
        {const peak = $derived(Math.max(...values))}
        {const ticks = $derived(ticksUpTo(peak))}
        <Chart {name} title={t(`overview.${name}`)} now={t("overview.rate", { rate: rounded(values.at(-1) ?? 0) })} peak={rounded(peak)} ticks={ticks.map(rounded)} top={ticks.at(-1) ?? 1} steps={WINDOW_SECONDS / step} lines={[{ values, role }]} />
      {/each}
      <Chart
        name="time"
        title={t("overview.time")}
        now={last?.p50 === null ? t("overview.noRequests") : ""}
        peak={timeOf(bounds, slowest < 0 ? null : slowest)}
        ticks={["0", ...[1, 2, 3, 4].map((tick) => timeOf(bounds, tick * stride - 1))]}
        top={4 * stride}
        steps={WINDOW_SECONDS / step}
        lines={(["p50", "p99"] as const).map((name) => ({
          values: heights(name),
          role: name === "p50" ? "flight" : "hint",
          isDashed: name === "p99",
          label: last?.[name] === null ? name : `${name} ${timeOf(bounds, last?.[name])}`,
        }))}
      />
    </div>
    <Silent names={silent} />
  {/if}
</section>

<style>
  .charts {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 300px), 1fr));
    gap: 16px 32px;
  }
</style>
