<!-- Lines over time, with both axes. The latest step is at the right, and a step without a value is a gap. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";

  interface Line {
    values: readonly (number | null)[];
    /** The name of its colour among the tokens. */
    role: string;
    isDashed?: boolean;
    label?: string;
  }

  interface Props {
    name: string;
    title: string;
    now: string;
    peak: string;
    /** The labels of the vertical axis, evenly spaced from 0 up to `top`. */
    ticks: readonly string[];
    top: number;
    steps: number;
    lines: readonly Line[];
  }

  let { name, title, now, peak, ticks, top, steps, lines }: Props = $props();
  const MINUTES_AGO = [15, 10, 5, 0];
  const grid = $derived([
    ...ticks.map((_, index) => `M0 ${String((100 * index) / (ticks.length - 1))}H${String(steps)}`),
    ...MINUTES_AGO.map((_, index) => `M${String((steps * index) / (MINUTES_AGO.length - 1))} 0V104`),
  ]);

  function pathOf({ values }: Line): string {
    const stepOf = (value: number | null, index: number): string => {
      if (value === null) return "";
      const [x, y] = [String(steps - values.length + index), (100 - (100 * value) / top).toFixed(1)];
      return `${(values[index - 1] ?? null) === null ? "M" : "L"}${x} ${y}h1`;
    };
    return values.map(stepOf).join("");
  }
</script>

<figure data-chart={name}>
  <figcaption>
    <span class="m">{title}</span>
    <b class="b">{now}</b>
    {#each lines as { label, role, isDashed }, index (index)}
      {#if label !== undefined}<b class="b chk"><i class={{ dashed: isDashed }} style:color="var(--{role})"></i>{label}</b>{/if}
    {/each}
  </figcaption>
  <p class="q t11">{t("overview.peak", { value: peak })}</p>
  <div class="plot q t11">
    <p class="values" data-axis="y">{#each ticks as tick, index (index)}<span>{tick}</span>{/each}</p>
    <svg viewBox="0 0 {steps} 100" preserveAspectRatio="none" aria-hidden="true">
      <path class="grid" d={grid.join("")} />
      {#each lines as line, index (index)}<path d={pathOf(line)} stroke="var(--{line.role})" stroke-dasharray={line.isDashed === true ? "4 2" : undefined} />{/each}
    </svg>
    <p class="times" data-axis="x">{#each MINUTES_AGO as minutes (minutes)}<span>{minutes === 0 ? t("overview.now") : t("overview.ago", { minutes })}</span>{/each}</p>
  </div>
</figure>

<style>
  figcaption {
    display: flex;
    flex-wrap: wrap;
    gap: 0 10px;
  }
  i {
    width: 12px;
    border-top: 2px solid;
  }
  .dashed {
    border-top-style: dashed;
  }
  svg {
    width: 100%;
    height: 96px;
  }
  path {
    fill: none;
    stroke-width: 1.5;
    vector-effect: non-scaling-stroke;
  }
  .grid {
    stroke: var(--hair);
    stroke-width: 1;
  }
  .plot {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    gap: 6px;
    margin-top: 12px;
    white-space: nowrap;
  }
  .values {
    display: flex;
    flex-direction: column-reverse;
    justify-content: space-between;
    margin: -8px 0;
    text-align: right;
  }
  .times {
    display: grid;
    grid-column: 2;
    grid-template-columns: minmax(0, 1fr) 2fr 2fr minmax(0, 1fr);
    text-align: center;
  }
  .times :first-child {
    text-align: left;
  }
  .times :last-child {
    text-align: right;
  }
</style>
