<!-- The write path of one node: its memtable in memory, and its commit log on the disk. -->
<script lang="ts">
  import { useView } from "../../context.ts";
  import { nameIn } from "../../names.ts";
  import { w } from "../text.svelte.ts";

  const { scene } = useView();
  const node = $derived(scene.selectedNode ?? 0);
  const isRunning = $derived(scene.picture?.nodes[node]?.isRunning === true);
  const held = $derived(scene.nodePicture?.shards.flatMap(({ memtable }) => memtable.neighbours).find(({ isKey }) => isKey));
  const records = $derived(
    scene.requests.flatMap(({ verb, number, key, value, legs }) => {
      const leg = legs.find((one) => one.node === node && one.reachedUs !== null);
      return verb === "put" && leg !== undefined ? [{ number, key, value, isSynced: leg.syncedUs !== null }] : [];
    }),
  );
  const wasStopped = $derived(scene.marks.some((mark) => mark.kind === "crash" && mark.node === node));
</script>

<div class="engine" class:stopped={!isRunning} data-figure="engine">
  <div class="name"><b class="b">{w("node", { node: nameIn(scene, node) })}</b> {#if !isRunning}<b class="b c-down">{w("stopped")}</b>{/if}</div>
  <div class="place" data-place="memtable">
    <div><b class="b">{w("memtable")}</b> <span class="m">{w("inMemory")}</span></div>
    {#if isRunning && held !== undefined}
      <div class="entry"><span>{held.key} = “{scene.keyPicture?.siblings[0]?.value}”</span><span class="c-owner">{wasStopped ? w("replayed") : ""}</span></div>
    {:else}
      <div class="none {isRunning ? 'm' : 'c-down'}">{w(isRunning ? "noKeys" : "memoryLost")}</div>
    {/if}
  </div>
  <div class="place" data-place="log">
    <div><b class="b">{w("log")}</b> <span class="m">{w("onDisk")}</span></div>
    {#each records as { number, key, value, isSynced } (number)}
      <div class="entry"><span>put {key} “{value}”</span><span class={isSynced ? "c-owner" : "c-flight"}>{w(isSynced ? "synced" : "syncing")}</span></div>
    {:else}
      <div class="none m">{w("noKeys")}</div>
    {/each}
  </div>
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
