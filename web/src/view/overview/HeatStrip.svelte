<!-- The heat of one row over time. The latest step is at the right. -->
<script lang="ts">
  import { LEVEL_COUNT, STEP_COUNT } from "../../model/overview/heat.ts";

  let {
    levels,
    stepCount = STEP_COUNT,
  }: { levels: readonly number[]; stepCount?: number } = $props();

  function pathOf(level: number): string {
    const first = stepCount - levels.length;
    return levels
      .map((own, index) =>
        own === level ? `M${String(first + index)} 0h1v1h-1z` : "",
      )
      .join("");
  }
</script>

<svg
  viewBox="0 0 {stepCount} 1"
  preserveAspectRatio="none"
  shape-rendering="crispEdges"
  aria-hidden="true"
>
  {#each { length: LEVEL_COUNT }, index (index)}
    <path
      d={pathOf(index + 1)}
      opacity={0.14 + (0.86 * index) / (LEVEL_COUNT - 1)}
    />
  {/each}
</svg>

<style>
  svg {
    display: block;
    width: 100%;
    height: 20px;
    background: var(--band);
    fill: var(--fourth);
  }
</style>
