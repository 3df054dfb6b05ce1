<!-- Requests, errors and response times of the last 15 minutes. A time is the upper bound of its histogram bucket. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import { ticksUpTo } from "../../model/overview/axis.ts";
  import type { Answer, History } from "../../model/overview/overview.svelte.ts";
  import Chart from "./Chart.svelte";
  import Failed from "./Failed.svelte";
  import { duration, rounded } from "./formats.ts";
  import Silent from "./Silent.svelte";

  let { history, isByNode = $bindable() }: { history: Answer<History> | null; isByNode: boolean } = $props();
  const WINDOW_SECONDS = 900;
  /** Further nodes have the same colours, and dashed lines. */
  const NODE_COLOUR_COUNT = 7;
  const nodes = $derived(isByNode && history?.ok === true ? history.value.nodes : []);
  const series = $derived(nodes.length > 0 ? nodes.map(({ points }) => points) : history?.ok === true ? [history.value.points] : []);

  function lookOf(index: number, now: string): { role: string; isDashed: boolean; label: string } {
    return { role: `node-${String(index % NODE_COLOUR_COUNT)}`, isDashed: index >= NODE_COLOUR_COUNT, label: `${nodes[index]?.name ?? ""} ${now}` };
  }

  function timeOf(bounds: readonly number[], bucket: number | null | undefined): string {
    if (bucket === null || bucket === undefined) return "–";
    const bound = bounds[bucket];
    return bound === undefined ? `> ${duration(bounds.at(-1) ?? 0)}` : `≤ ${duration(bound)}`;
  }
</script>

<section>
  <h2>{t("overview.load")}<label class="end chk"><input type="checkbox" bind:checked={isByNode} />{t("overview.byNode")}</label></h2>
  {#if history?.ok === false}
    <Failed failure={history.failure} />
  {:else if history?.value.points.length === 0}
    <p class="m">{t("overview.firstStep")}</p>
  {:else if history !== null}
    {const { points, step_seconds: step, bounds_us: bounds, silent } = $derived(history.value)}
    {const last = $derived(points.at(-1))}
    {const slowest = $derived(Math.max(-1, ...series.flat().map(({ p99 }) => p99 ?? -1)))}
    {const stride = $derived(Math.max(1, Math.ceil((slowest + 1) / 4)))}
    {const heights = $derived((name: "p50" | "p99", of: History["points"]) => of.map((point) => (point[name] === null ? null : point[name] + 1)))}
    <div class="charts">
      {#each [["requests", "owner"], ["errors", "down"]] as const as [name, role] (name)}
        {const rates = $derived(series.map((of) => of.map((point) => point[name] / step)))}
        {const peak = $derived(Math.max(...rates.flat()))}
        {const lines = $derived(rates.map((values, index) => (nodes.length > 0 ? { values, ...lookOf(index, rounded(values.at(-1) ?? 0)) } : { values, role })))}
        {const ticks = $derived(ticksUpTo(peak))}
        <Chart {name} title={t(`overview.${name}`)} now={t("overview.rate", { rate: rounded((last?.[name] ?? 0) / step) })} peak={rounded(peak)} ticks={ticks.map(rounded)} top={ticks.at(-1) ?? 1} steps={WINDOW_SECONDS / step} {lines} />
      {/each}
      <Chart
        name="time"
        title={nodes.length > 0 ? `${t("overview.time")}, p99` : t("overview.time")}
        now={last?.p50 === null ? t("overview.noRequests") : ""}
        peak={timeOf(bounds, slowest < 0 ? null : slowest)}
        ticks={["0", ...[1, 2, 3, 4].map((tick) => timeOf(bounds, tick * stride - 1))]}
        top={4 * stride}
        steps={WINDOW_SECONDS / step}
        lines={nodes.length > 0 ? series.map((of, index) => ({ values: heights("p99", of), ...lookOf(index, timeOf(bounds, of.at(-1)?.p99)) })) : (["p50", "p99"] as const).map((name) => ({
          values: heights(name, points),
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
  label {
    min-height: 24px;
    cursor: pointer;
  }
  input {
    appearance: auto;
  }
  .charts {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 300px), 1fr));
    gap: 16px 32px;
  }
</style>
