<!-- Lines over time, from zero to their peak. The latest step is at the right, and a step without a value is a gap. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { Role } from "../glyphs.ts";

  interface Line {
    values: readonly (number | null)[];
    role: Role;
    isDashed?: boolean;
    label?: string;
  }

  let { name, title, now, peak, top, steps, lines }: { name: string; title: string; now: string; peak: string; top: number; steps: number; lines: readonly Line[] } = $props();

  function pathOf({ values }: Line): string {
    const stepOf = (value: number | null, index: number): string => {
      if (value === null) return "";
      const [x, y] = [String(steps - values.length + index), (100 - (100 * value) / (top || 1)).toFixed(1)];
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
      {#if label !== undefined}<b class="b chk c-{role}"><i class:dashed={isDashed}></i>{label}</b>{/if}
    {/each}
  </figcaption>
  <p class="q t11">{t("overview.peak", { value: peak })}</p>
  <svg viewBox="0 0 {steps} 100" preserveAspectRatio="none" aria-hidden="true">
    {#each lines as line, index (index)}<path d={pathOf(line)} stroke="var(--{line.role})" stroke-dasharray={line.isDashed === true ? "4 2" : undefined} />{/each}
  </svg>
  <p class="axis q t11"><span>{t("overview.ago")}</span><span>{t("overview.now")}</span></p>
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
    margin: 2px 0;
    border-block: 1px solid var(--hair);
  }
  path {
    fill: none;
    stroke-width: 1.5;
    vector-effect: non-scaling-stroke;
  }
  .axis {
    display: flex;
    justify-content: space-between;
  }
</style>
