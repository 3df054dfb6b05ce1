<!-- One message between two lanes, with its mark at the end. -->
<script lang="ts">
  import type { HopLine } from "../geometry/request.ts";
  import Glyph from "../parts/Glyph.svelte";

  let { hop }: { hop: HopLine } = $props();
  const { x1, y1, x2, y2, glyph, role, isOpen = false, gap = null, level = 0 } = $derived(hop);

  const PAD = 7;
  const long = $derived(Math.hypot(x2 - x1, y2 - y1) || 1);
  const angle = $derived((Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI);
  const ex = $derived(x2 - ((x2 - x1) / long) * PAD);
  const ey = $derived(y2 - ((y2 - y1) / long) * PAD);
  const colour = $derived(`var(--${role})`);
</script>

{#if gap}
  <path d="M{x1} {y1}L{x1 + 20} {level}H{gap.from}" fill="none" stroke="var(--casing)" stroke-width="6" />
  <path d="M{x1} {y1}L{x1 + 20} {level}H{gap.from}" fill="none" stroke={colour} stroke-width="2" />
  <path d="M{gap.from + 2} {level}H{gap.to}" stroke={colour} stroke-width="2" stroke-dasharray="2 5" />
  {const side = $derived(y2 > level ? -8 : 8)}
  <path d="M{gap.to + 2} {level}H{Math.max(gap.to + 4, x2 - 14)}L{x2 - 2} {y2 + side}" fill="none" stroke={colour} stroke-width="2" />
  {#if glyph === "dart"}
    <path d="M3 0L-8-5-5.5 0-8 5Z" fill={colour} transform="translate({x2 - 2} {y2 + side}) rotate({side < 0 ? 60 : -60})" />
  {:else}
    <Glyph name={glyph} {role} x={x2} y={y2} scale={0.95} />
  {/if}
{:else}
  <path d="M{x1} {y1}L{x2} {y2}" stroke="var(--casing)" stroke-width="6" />
  <path d="M{x1} {y1}L{ex} {ey}" stroke={colour} stroke-width="2" stroke-dasharray={isOpen ? "3 3" : undefined} />
  {#if glyph === "dart"}
    <path d="M3 0L-8-5-5.5 0-8 5Z" fill={isOpen ? "var(--bg)" : colour} stroke={colour} stroke-width={isOpen ? 1.4 : 0} transform="translate({ex} {ey}) rotate({angle})" />
  {:else}
    <Glyph name={glyph} {role} x={ex} y={ey} scale={0.95} />
  {/if}
  {#if isOpen}<Glyph name="down" role="down" x={x2 + 12} y={y2} scale={0.8} />{/if}
{/if}
