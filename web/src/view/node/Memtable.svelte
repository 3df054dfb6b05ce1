<!-- 2: the memtable: how full it is, the key among its neighbours, full ones that flush. -->
<script lang="ts">
  import type { MemtablePicture } from "kvorum";
  import { t, tn } from "../../messages/later.ts";
  import { nearestWhole } from "../geometry/inside.ts";
  import { textWidth } from "../geometry/measured.svelte.ts";
  import { bare, size, unitOf } from "../names.ts";

  let { memtable, width }: { memtable: MemtablePicture; width: number } = $props();
  const unit = $derived(unitOf(memtable.bytesMax));
  const part = $derived(Math.min(1, memtable.bytes / Math.max(1, memtable.bytesMax)));
  const GAP = 16;
  /** More letters than this are wider than the column in any font. */
  const LETTERS_MAX = 200;
  const widthOf = (key: string): number => (key.length > LETTERS_MAX ? Infinity : textWidth(key, 12, 600) + GAP);
  /** Keys are read whole or not at all; only the one that was asked for may be cut. Its letters are bold, and a sign follows. */
  const near = $derived(nearestWhole(memtable.neighbours, width - 2 * GAP, widthOf));
  const used = $derived(bare(memtable.bytes / unit.bytes, unit.digits));
</script>

<section>
  <h2><span class="num">2</span>{t("inside.memtable")}<span class="end">{t("inside.memtableFacts", { used, max: size(memtable.bytesMax, unit) })}</span></h2>
  <svg {width} height="10" role="img" aria-label={t("inside.memtableLabel", { percent: Math.round(part * 100) })}>
    <rect y="1" {width} height="8" fill="var(--band)" />
    <rect class="fill" y="1" width={part * width} height="8" fill="var(--muted)" />
  </svg>
  {#if near.length > 0}
    <ul class="t12 m near">
      {#each near as { key, isKey } (key)}
        <li class={{ key: isKey }}>{key}</li>
      {/each}
      <li aria-hidden="true">…</li>
    </ul>
  {/if}
  {#if memtable.frozen.length > 0}
    <div class="frozen t12 m">
      {#each memtable.frozen as bytes, index (index)}
        <svg width="72" height="14" viewBox="0 0 72 14" aria-hidden="true">
          <rect x="0.6" y="2" width="54" height="9" fill="none" stroke="var(--muted)" stroke-width="1.2" />
          <rect x="0.6" y="2" width={54 * Math.min(1, bytes / Math.max(1, memtable.bytesMax))} height="9" fill="var(--muted)" />
          <path d="M64 2V11M60 7l4 4 4-4" stroke="var(--ink)" stroke-width="1.6" fill="none" />
        </svg>
      {/each}
      <span>{tn("inside.frozen", memtable.frozen.length)}</span>
    </div>
  {/if}
</section>

<style>
  .num {
    width: 14px;
  }
  .fill {
    transition: width var(--state-time) var(--ease);
  }
  .near {
    display: flex;
    gap: 16px;
    margin-top: 6px;
    white-space: nowrap;
  }
  .near li {
    flex: none;
  }
  .near li:first-child:nth-last-child(2) {
    flex: 0 1 auto;
    overflow: hidden;
    text-overflow: ellipsis;
  }
  .near .key {
    color: var(--flight);
    font-weight: 600;
  }
  .frozen {
    display: flex;
    align-items: center;
    gap: 10px;
    margin-top: 4px;
    flex-wrap: wrap;
  }
</style>
