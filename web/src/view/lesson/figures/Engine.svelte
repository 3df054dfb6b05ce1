<!-- The way of the selected key through one node: its memtable in memory, and its commit log and SSTables on the disk. -->
<script lang="ts">
  import type { ShardPicture } from "kvorum";
  import { useView } from "../../context.ts";
  import { nameIn } from "../../names.ts";
  import { w } from "../text.svelte.ts";

  let { withTables }: { withTables: boolean } = $props();
  const { scene } = useView();
  const node = $derived(scene.selectedNode ?? 0);
  const key = $derived(scene.selectedKey ?? "");
  const isRunning = $derived(scene.picture?.nodes[node]?.isRunning === true);
  const shard = $derived(isRunning ? scene.nodePicture?.shards[0] : undefined);
  let lastShard: ShardPicture | undefined;
  /** A stopped node gives no picture, but its files stay as they were. */
  const disk = $derived.by(() => (lastShard = shard ?? lastShard));
  const found = $derived(disk?.read.find(({ answer }) => answer === "found"));
  const isFlushed = $derived(found?.place === "table");
  const percent = $derived(shard === undefined ? 0 : Math.min(100, Math.round((100 * shard.memtable.bytes) / shard.memtable.bytesMax)));
  const record = $derived(
    scene.requests.flatMap((request) => {
      const leg = request.legs.find((one) => one.node === node && one.reachedUs !== null);
      return request.verb === "put" && request.key === key && leg !== undefined ? [{ ...leg, value: request.value }] : [];
    }).at(-1),
  );
  /** A node that was away has its own last write until it catches up. */
  const isCurrent = $derived(scene.keyPicture?.copies.some((copy) => copy.node === node && copy.isCurrent) === true);
  const value = $derived(isCurrent ? scene.keyPicture?.siblings[0]?.value : record?.value);
  const isReplayed = $derived(record !== undefined && record.value === value && scene.marks.some((mark) => mark.kind === "crash" && mark.node === node && mark.fromUs > record.askedUs));
</script>

<div class={["engine", { stopped: !isRunning }]} data-figure="engine">
  <div class="name"><b class="b">{w("node", { node: nameIn(scene, node) })}</b> {#if !isRunning}<b class="b c-down">{w("stopped")}</b>{/if}</div>
  <div class="place" data-place="memtable">
    <div class="head">
      <b class="b">{w("memtable")}</b> <span class="m">{w("inMemory")}</span>
      {#if withTables}<span class="gauge"><span style:width="{percent}%"></span></span> <span class="percent">{w("percentFull", { percent })}</span>{/if}
    </div>
    {#if shard === undefined}
      <div class="none c-down">{w("memoryLost")}</div>
    {:else if found !== undefined && !isFlushed}
      <div class="entry"><span>{key} = “{value}”</span><span class="c-owner">{isReplayed ? w("replayed") : ""}</span></div>
    {:else}
      <div class="none m">{w(isFlushed ? "flushed" : "notYet", { key })}</div>
    {/if}
  </div>
  <div class="place" data-place="log">
    <div class="head"><b class="b">{w("log")}</b> <span class="m">{w("onDisk")}</span></div>
    {#if record === undefined}
      <div class="none m">{w("notYet", { key })}</div>
    {:else if isFlushed}
      <div class="none m"><s>put {key} “{record.value}”</s><span>{w("logDropped")}</span></div>
    {:else}
      {const isSynced = $derived(record.syncedUs !== null)}
      <div class="entry"><span>put {key} “{record.value}”</span><span class={isSynced ? "c-owner" : "c-flight"}>{w(isSynced ? "synced" : "syncing")}</span></div>
    {/if}
  </div>
  {#if withTables}
    <div class="place" data-place="tables">
      <div class="head"><b class="b">SSTable</b> <span class="m">{w("onDisk")}</span></div>
      {#each disk?.levels.flat(2) ?? [] as { number, entries } (number)}
        <div class="entry"><span>{w("entries", { count: entries })}</span><b class="b c-owner">{found?.table === number ? w("holdsKey", { key }) : ""}</b></div>
      {:else}
        <div class="none m">{w("noTables")}</div>
      {/each}
    </div>
  {/if}
</div>

<style>
  .engine {
    width: min(100%, 30em);
    align-self: center;
    display: grid;
    gap: 0.5em;
    padding: 0.5em 0.8em 0.8em;
    font-size: 1.1em;
    border: 2px solid var(--edge);
    border-radius: 0.6em;
  }
  .stopped {
    border: 2px dashed var(--down);
  }
  .place {
    padding: 0.4em 0.7em 0.6em;
    background: var(--band);
    border-radius: 0.3em;
  }
  .head {
    display: flex;
    align-items: center;
    gap: 0.4em;
    white-space: nowrap;
  }
  .gauge {
    flex: 1;
    display: flex;
    height: 0.7em;
    border: 1px solid var(--edge);
  }
  .gauge span {
    background: var(--flight);
  }
  .percent {
    min-width: 4.4em;
    text-align: right;
  }
  .entry,
  .none {
    display: flex;
    flex-wrap: wrap;
    justify-content: space-between;
    gap: 0 0.8em;
    margin-top: 0.3em;
    padding: 0.3em 0.6em;
    border: 1px dashed var(--edge);
  }
  .entry {
    background: var(--raised);
    border: 1px solid var(--owner);
  }
</style>
