<!-- The right column: the inside of the selected node. -->
<script lang="ts">
  import { number } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { isOneRedis } from "../kinds.ts";
  import { hasLeft, nameIn, stateName } from "../names.ts";
  import CommitLog from "./CommitLog.svelte";
  import HashTree from "./HashTree.svelte";
  import Memtable from "./Memtable.svelte";
  import MoreToTry from "./MoreToTry.svelte";
  import NoNode from "./NoNode.svelte";
  import ReadSteps from "./ReadSteps.svelte";
  import Repair from "./Repair.svelte";
  import Tables from "./Tables.svelte";

  const { scene } = useView();
  let width = $state(0);
  let chosen = $state(0);
  const summary = $derived(scene.selectedNode === null ? null : (scene.picture?.nodes[scene.selectedNode] ?? null));
  const inside = $derived(scene.nodePicture);
  const shard = $derived(inside?.shards[Math.min(chosen, inside.shards.length - 1)] ?? null);
  /** The lesson about trees shows the tree first, so that nobody has to scroll to it. */
  const isTreeFirst = $derived(scene.lesson?.name === "repair");
  /** The followed put has just been synced here. */
  const isFresh = $derived.by(() => {
    const request = scene.requests.find((one) => one.number === scene.followed);
    const leg = request?.legs.find((one) => one.node === scene.selectedNode);
    return request !== undefined && request.verb !== "get" && leg !== undefined && leg.syncedUs !== null;
  });
</script>

<div class="node-column" bind:clientWidth={width}>
  {#if scene.selectedNode !== null && summary}
    <div class="head">
      <h1>{t("node.title", { node: nameIn(scene, scene.selectedNode) })}</h1>
      <span class="m t12">{t("inside.facts", { state: stateName(summary), count: summary.partitions, total: scene.picture?.owners.length ?? 0 })}</span>
    </div>
    {#if inside && inside.shards.length > 1}
      <div class="shards t12" role="group" aria-label={t("inside.shards")}>
        {#each inside.shards, index (index)}
          <button type="button" aria-pressed={chosen === index} class={{ on: chosen === index }} onclick={() => (chosen = index)}>{t("inside.shard", { shard: number(index + 1) })}</button>
        {/each}
      </div>
    {/if}
    {#if inside && shard && width > 0}
      {#if inside.tree && isTreeFirst}<HashTree tree={inside.tree} node={scene.selectedNode} />{/if}
      <CommitLog log={shard.log} {width} {isFresh} />
      <Memtable memtable={shard.memtable} {width} />
      <Tables {shard} {width} keyName={scene.selectedKey} />
      {#if shard.read.length > 0}
        <ReadSteps steps={shard.read} keyName={scene.selectedKey ?? ""} runCounts={shard.levels.map((runs) => runs.length)} />
      {:else}
        <p class="t12 m none">{t(scene.mode === "live" ? "inside.noLiveRead" : "inside.noRead")}</p>
      {/if}
      {#if !isOneRedis(scene)}<Repair node={inside} {width} />{/if}
      {#if inside.tree && !isTreeFirst}<HashTree tree={inside.tree} node={scene.selectedNode} />{/if}
    {:else}
      <p class="m none">{t(summary.isRunning ? "inside.waiting" : hasLeft(summary) ? "inside.left" : summary.state === "joining" ? "inside.unstarted" : "inside.stopped")}</p>
    {/if}
    {#if scene.mode === "simulated"}<MoreToTry node={scene.selectedNode} />{/if}
  {:else}
    <NoNode />
  {/if}
</div>

<style>
  .node-column :global(section) {
    margin-top: 18px;
  }
  @media (max-height: 840px) {
    .node-column :global(section) {
      margin-top: 16px;
    }
  }
  .head {
    display: flex;
    align-items: baseline;
    justify-content: space-between;
    gap: 12px;
  }
  .head .m {
    text-align: right;
  }
  .none {
    margin-top: 12px;
  }
  .shards {
    display: flex;
    gap: 14px;
    color: var(--muted);
    margin-top: 8px;
  }
  .shards button {
    min-height: 24px;
  }
  .shards .on {
    color: var(--ink);
    font-weight: 600;
    box-shadow: 0 2px 0 var(--ink);
  }
</style>
