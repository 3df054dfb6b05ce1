<!--
  One server with its two limits: which carts are in its memory and which on its
  disk, and how full each is.
-->
<script lang="ts">
  import type { ShardPicture } from "kvorum";
  import {
    CART_BYTES,
    DISK_BYTES,
    isRefusedForSpace,
  } from "../../../model/lessons/memory.ts";
  import { KEY } from "../../../model/lessons/step.ts";
  import type { LessonScene } from "../../../model/scene.ts";
  import { useScene } from "../../context.ts";
  import { w } from "../text.svelte.ts";

  let { surveyed }: { surveyed: LessonScene["surveyed"] } = $props();
  const scene = useScene();
  const isRunning = $derived(scene.picture?.nodes[0]?.isRunning === true);
  let last: ShardPicture | undefined;
  /** A stopped node gives no picture, but its files stay as they were. */
  const shard = $derived.by(
    () => (last = scene.nodePicture?.shards[0] ?? last),
  );
  const { inMemory, onDisk } = $derived(
    surveyed ?? { inMemory: [], onDisk: [] },
  );
  const memtable = $derived(
    shard?.memtable ?? { bytes: 0, bytesMax: 1, frozen: [] },
  );
  const { bytesMax } = $derived(memtable);
  /** A full memtable stays in memory until the disk has taken it. */
  const bytes = $derived(
    memtable.frozen.reduce((sum, one) => sum + one, memtable.bytes),
  );
  const percent = $derived(
    isRunning ? Math.min(100, Math.round((100 * bytes) / bytesMax)) : 0,
  );
  const cartBytes = $derived(
    onDisk.filter((key) => key !== KEY).length * CART_BYTES,
  );
  const fileBytes = $derived(shard?.tableBytes ?? 0);
  /**
   * The survey may be a few writes behind the picture, so a small difference
   * says nothing.
   */
  const isCompressed = $derived(fileBytes < 0.9 * cartBytes);
  const isFull = $derived(
    isRefusedForSpace(
      scene.requests.findLast(
        ({ key, outcome }) => key !== KEY && outcome !== "running",
      ),
    ),
  );
  const kib = (bytes: number): number => Math.round(bytes / 1_024);
  const part = (bytes: number): string =>
    `${String((100 * bytes) / DISK_BYTES)}%`;
</script>

<div class={["machine", { stopped: !isRunning }]} data-figure="machine">
  <div class="place" data-place="memory">
    <div class="head">
      <b class="b">{w("memoryOf", { kib: kib(bytesMax) })}</b>
      <span class="gauge"><span style:width="{percent}%"></span></span>
      <span>{w("percentFull", { percent })}</span>
    </div>
    <ul class="named">
      {#each isRunning ? inMemory : [] as key (key)}
        <li class={{ hot: key === KEY }}>
          {key === KEY ? w("hotKey", { key }) : key}
        </li>
      {/each}
      {#if !isRunning}<li class="lost c-down">{w("memoryLost")}</li>{/if}
    </ul>
  </div>
  <p
    class="m down"
    style:visibility={onDisk.length === 0 ? "hidden" : undefined}
  >
    ↓ {w("coldGoes")}
  </p>
  <div class={["place", { full: isFull }]} data-place="disk">
    <div class="head">
      <b class="b">{w("diskOf", { kib: kib(DISK_BYTES) })}</b>
      <span>{w("cartCount", { count: onDisk.length })}</span>
    </div>
    <div class="carts">
      {#each onDisk as key (key)}<i class={{ hot: key === KEY }} title={key}
        ></i>{/each}
    </div>
    <div class="size">
      <span>{w("asWritten", { kib: kib(cartBytes) })}</span>
      <span class="track">
        <span class="written" style:width={part(cartBytes)}></span>
      </span>
      <span class={{ "b c-owner": isCompressed }}>
        {w(isCompressed ? "compressed" : "inFiles", { kib: kib(fileBytes) })}
      </span>
      <span class="gauge">
        <span class={{ packed: isCompressed }} style:width={part(fileBytes)}
        ></span>
        {#if isFull}<span class="rest">{w("reserve")}</span>{/if}
      </span>
    </div>
  </div>
  <p class="b c-down verdict">{isFull ? w("diskFull") : ""}</p>
</div>

<style>
  .machine {
    width: min(100%, 36em);
    align-self: center;
    padding: 0.6em 0.6em 0.2em;
    border: 2px solid var(--edge);
    border-radius: 0.6em;
  }
  .stopped {
    border: 2px dashed var(--down);
  }
  .place {
    display: grid;
    gap: 0.4em;
    padding: 0.4em 0.6em;
    background: var(--band);
    border: 2px solid transparent;
    border-radius: 0.3em;
  }
  .full {
    border-color: var(--down);
  }
  .head {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: 0.6em;
    white-space: nowrap;
  }
  .gauge,
  .track {
    flex: 1;
    display: flex;
    height: 1.4em;
    border: 1px solid transparent;
  }
  .gauge {
    background: var(--bg);
    border-color: var(--edge);
  }
  .gauge > span,
  .written,
  i {
    background: var(--flight);
  }
  .written {
    opacity: 0.45;
  }
  .gauge > .packed {
    background: var(--owner);
  }
  .gauge > .rest {
    flex: 1;
    text-align: center;
    white-space: nowrap;
    line-height: 1.3;
    color: var(--on-role);
    background: var(--muted);
  }
  .named,
  .carts {
    display: flex;
    flex-wrap: wrap;
    align-content: start;
  }
  .named {
    gap: 0.3em;
    min-height: 3.6em;
  }
  li {
    padding: 0 0.4em;
    border: 1px solid var(--flight);
    border-radius: 0.2em;
  }
  .lost {
    border: 0;
  }
  .hot {
    font-weight: 600;
    color: var(--on-role);
    background: var(--fourth);
    border-color: var(--fourth);
  }
  .carts {
    gap: 0.2em;
    min-height: 3.4em;
  }
  i {
    width: 0.65em;
    height: 1em;
  }
  .size {
    display: grid;
    grid-template-columns: 10.6em 1fr;
    align-items: center;
    gap: 0.2em 0.4em;
    white-space: nowrap;
  }
  .down,
  .verdict {
    min-height: 1.8em;
    line-height: 1.8;
    text-align: center;
  }
</style>
