<!-- 3: all tables on one axis of keys, the key as one vertical through all levels, the filters' answers on it. -->
<script lang="ts">
  import type { ShardPicture } from "kvorum";
  import { t, tn } from "../../messages/later.ts";
  import { tableChart } from "../geometry/inside.ts";
  import { textWidth } from "../geometry/measured.svelte.ts";
  import { size } from "../names.ts";
  import Glyph from "../parts/Glyph.svelte";

  let { shard, width, keyName }: { shard: ShardPicture; width: number; keyName: string | null } = $props();
  const cut = (key: string): string => (key.length > 14 ? `${key.slice(0, 13)}…` : key);
  const chart = $derived(tableChart(shard, width));
  const height = $derived(chart.bottom + 24);
  const keyLabelHalf = $derived(textWidth(cut(keyName ?? ""), 11, 600) / 2 + 2);
</script>

<section>
  <h2><span class="num">3</span>{t("inside.tables")}<span class="end">{tn("inside.tableFacts", shard.tableCount, { bytes: size(shard.tableBytes) })}</span></h2>
  {#if shard.tableCount === 0}
    <p class="t12 m">{t("inside.noTables")}</p>
  {:else}
    <svg class="chart" {width} {height} role="img" aria-label={t("inside.tablesLabel")}>
      {#each chart.rows as row (row.y)}
        {#if row.label}<text class="c-muted" font-size="12" y={row.y + 11}>{row.label}</text>{/if}
        {#each row.bars as bar (bar.id)}
          <rect x={bar.x} y={row.y} width={bar.width} height="14" fill="var(--band)" stroke={bar.isDamaged ? "var(--down)" : bar.isInRange ? "var(--muted)" : "var(--hair)"}>
            <title>{bar.table.firstKey} … {bar.table.lastKey}, {size(bar.table.bytes)}</title>
          </rect>
          {#if bar.isDeadly || bar.isDamaged}
            {#each { length: Math.max(1, Math.floor(bar.width / 9)) }, index (index)}
              <path d="M{bar.x + index * 9 + 2} {row.y + 14}l{Math.min(7, bar.width - 2)}-14" stroke={bar.isDamaged ? "var(--down)" : "var(--muted)"} />
            {/each}
          {/if}
        {/each}
      {/each}
      {#if chart.keyX !== null}
        {const x = $derived(chart.keyX)}
        <path d="M{x}-4V{chart.reachedY}" stroke="var(--ink)" stroke-width="1.2" />
        {#if chart.reachedY < chart.bottom}<path d="M{x} {chart.reachedY}V{chart.bottom + 6}" stroke="var(--rule)" stroke-dasharray="2 3" />{/if}
        {#each chart.marks as mark (mark.y)}
          <circle cx={x} cy={mark.y} r="7" fill={mark.answer === "found" ? "var(--ink)" : "var(--bg)"} stroke="var(--ink)" stroke-width="1.4" />
          {#if mark.answer === "damaged"}
            <Glyph name="down" role="down" {x} y={mark.y} scale={0.7} />
          {:else if mark.answer === "no"}
            <path d="M{x - 4.6} {mark.y + 4.6}l9.2-9.2" stroke="var(--ink)" stroke-width="1.4" />
          {:else if mark.answer === "falsePositive" || mark.answer === "absent"}
            <path d="M{x} {mark.y - 7}a7 7 0 0 0 0 14Z" fill="var(--ink)" />
            <Glyph name="down" role="ink" x={x + 15} y={mark.y} scale={0.75} />
          {/if}
          <text class="b end-a" font-size="11" x={x - 13} y={mark.y + 4}>{mark.step}</text>
        {/each}
        {#if keyName !== null}<text class="b mid-a" font-size="11" x={Math.max(30 + keyLabelHalf, Math.min(width - keyLabelHalf, x))} y={chart.bottom + 16}>{cut(keyName)}</text>{/if}
      {/if}
      {#if chart.keyX === null || chart.keyX - keyLabelHalf > 36 + textWidth(cut(chart.firstKey), 11)}<text class="c-quiet" font-size="11" x="30" y={chart.bottom + 16}>{cut(chart.firstKey)}</text>{/if}
      {#if chart.keyX === null || chart.keyX + keyLabelHalf < width - 6 - textWidth(cut(chart.lastKey), 11)}<text class="c-quiet end-a" font-size="11" x={width} y={chart.bottom + 16}>{cut(chart.lastKey)}</text>{/if}
    </svg>
  {/if}
</section>

<style>
  .num {
    width: 14px;
  }
  .chart {
    margin-top: 6px;
  }
</style>
