<!-- Lines from the selected key's arc to the nodes that keep it. -->
<script lang="ts">
  import type { Route } from "../geometry/routes.ts";
  import type { StageLayout } from "../geometry/stage.ts";

  let { layout, routes, casing }: { layout: StageLayout; routes: readonly Route[]; casing: number } = $props();
  const width = $derived(layout.compact ? 2.2 : 3);
</script>

{#each routes as route (`${String(route.node)} ${route.role}`)}
  {@const w = route.role === "down" ? (layout.compact ? 1.5 : 2) : width}
  <g class="route" fill="none">
    <path d={route.path} stroke="var(--casing)" stroke-width={w + casing} />
    {#if route.role === "hint"}
      <path d={route.path} stroke="var(--hint)" stroke-width={w + 0.6} />
      <path d={route.path} stroke="var(--hint-fill)" stroke-width={w - 1.4} />
    {:else if route.role === "down"}
      <path d={route.path} stroke="var(--down)" stroke-width={w} stroke-dasharray="5 4" />
    {:else}
      <path class="drawn" pathLength="1" d={route.path} stroke="var(--owner)" stroke-width={w} />
    {/if}
  </g>
{/each}

<style>
  /* Drawn from the arc to the node, once, when the key is chosen. */
  .drawn {
    stroke-dasharray: 1;
    animation: draw var(--route-time) var(--ease);
  }
</style>
