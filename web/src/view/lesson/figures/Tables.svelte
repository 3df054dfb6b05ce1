<!-- The read path of one node: its memtable and its SSTables, and what each says about the selected key. -->
<script lang="ts">
  import type { ReadStep, ShardPicture } from "kvorum";
  import { useView } from "../../context.ts";
  import { w } from "../text.svelte.ts";

  let { isRead }: { isRead: boolean } = $props();
  const { scene } = useView();
  const isRunning = $derived(scene.picture?.nodes[scene.selectedNode ?? 0]?.isRunning === true);
  let last: ShardPicture | undefined;
  /** A stopped node gives no picture, but its files stay as they were. */
  const shard = $derived.by(() => (last = scene.nodePicture?.shards[0] ?? last));
  const tables = $derived(shard?.levels.flat(2) ?? []);
  const ANSWERS = {
    absent: ["readAbsent", "m"],
    found: ["readFound", "b c-owner"],
    no: ["readNo", ""],
    falsePositive: ["readFooled", "b c-conflict"],
    range: ["readRange", "m"],
    notReached: ["readNotReached", "m"],
    damaged: ["readAbsent", "c-down"],
  } as const;
</script>

{#snippet row(name: string, entries: number, step: ReadStep | undefined)}
  <li data-answer={isRead && isRunning ? step?.answer : undefined}>
    <span><b class="b">{name}</b> <span class="m">{w("entries", { count: entries })}</span></span>
    {#if isRead && isRunning && step !== undefined}<span class={ANSWERS[step.answer][1]}>{w(ANSWERS[step.answer][0])}</span>{/if}
  </li>
{/snippet}

{#if shard !== undefined}
  <div class="tables" data-figure="tables">
    {#if isRead}<b class="b">{w("readOf", { key: scene.selectedKey ?? "" })}</b>{/if}
    <div class="m">{w("inMemory")}</div>
    <ul>
      {#if isRunning}
        {@render row(w("memtable"), shard.memtable.entries, shard.read.find(({ place }) => place === "memtable"))}
      {:else}
        <li><b class="b">{w("memtable")}</b> <span class="c-down">{w("memoryLost")}</span></li>
      {/if}
    </ul>
    <div class="m">{w("onDisk")}</div>
    <ul>
      {#each tables as { number, entries } (number)}
        {@render row("SSTable", entries, shard.read.find(({ table }) => table === number))}
      {:else}
        <li class="m">{w("noTables")}</li>
      {/each}
    </ul>
  </div>
{/if}

<style>
  .tables {
    width: min(100%, 34em);
    align-self: center;
    display: grid;
    gap: 0.2em;
  }
  li {
    display: flex;
    flex-wrap: wrap;
    justify-content: space-between;
    gap: 0 1em;
    margin-bottom: 0.3em;
    padding: 0.4em 0.7em;
    background: var(--band);
    border: 2px solid transparent;
    border-radius: 0.3em;
  }
  [data-answer="found"] {
    border-color: var(--owner);
  }
  [data-answer="falsePositive"] {
    border-color: var(--conflict);
  }
</style>
