<!-- A bar for the partitions that move, and one for each member that leaves or receives data. Each shows what is left, and is empty when it is over. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { ClusterStatus, Member } from "../../model/overview/overview.svelte.ts";
  import { size } from "../names.ts";
  import { relative } from "./formats.ts";

  let { cluster }: { cluster: ClusterStatus } = $props();
  const { partition_count: total = 0, moving = 0, nodes } = $derived(cluster);
  const bars = $derived([
    ...(moving > 0 ? [{ left: moving, total, words: t("overview.moving", { moving, total }) }] : []),
    ...nodes.filter(({ leaving }) => leaving).map(({ name, replicas }) => ({ left: replicas, total, words: t("overview.draining", { node: name, left: replicas, total }) })),
    ...nodes.flatMap(received),
  ]);

  function received({ name, progress }: Member): { left: number; total: number; words: string }[] {
    if (progress === null || progress.total_bytes === 0) return [];
    const { done_bytes, total_bytes, seconds_left } = progress;
    const holes = { node: name, done: size(done_bytes), total: size(total_bytes) };
    const words =
      seconds_left === null
        ? t("overview.receiving", holes)
        : t("overview.receivingUntil", { ...holes, when: relative(seconds_left * 1_000) });
    return [{ left: total_bytes - done_bytes, total: total_bytes, words }];
  }
</script>

{#if bars.length > 0}
  <section data-moves>
    <h2>{t("overview.moves")}</h2>
    {#each bars as { left, total, words }, index (index)}<label class="words">{words}<meter max={total} value={left}></meter></label>{/each}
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
