<!-- A bar for the partitions that move, and one for each member that leaves. Each shows what is left, and is empty when it is over. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { ClusterStatus } from "../../model/overview/overview.svelte.ts";

  let { cluster }: { cluster: ClusterStatus } = $props();
  const { partition_count: total = 0, moving = 0, nodes } = $derived(cluster);
  const bars = $derived([
    ...(moving > 0 ? [{ left: moving, words: t("overview.moving", { moving, total }) }] : []),
    ...nodes.filter(({ leaving }) => leaving).map(({ name, replicas }) => ({ left: replicas, words: t("overview.draining", { node: name, left: replicas, total }) })),
  ]);
</script>

{#if bars.length > 0}
  <section data-moves>
    <h2>{t("overview.moves")}</h2>
    {#each bars as { left, words }, index (index)}<label class="words">{words}<meter max={total} value={left}></meter></label>{/each}
  </section>
{/if}

<style>
  meter {
    display: block;
    width: 100%;
    max-width: 600px;
    margin-bottom: 6px;
  }
</style>
