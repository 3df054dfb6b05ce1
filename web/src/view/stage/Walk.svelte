<!-- Who keeps the selected key: a stop for each owner at its arc, fallbacks clockwise behind them. -->
<script lang="ts">
  import type { KeyPicture } from "kvorum";
  import { useScene } from "../context.ts";
  import { arc, at, radial, short } from "../geometry/polar.ts";
  import type { StageLayout } from "../geometry/stage.ts";
  import { slotAngle, type WalkLayout } from "../geometry/walk.ts";
  import { nameIn } from "../names.ts";
  import Glyph from "../parts/Glyph.svelte";
  import { STOP_LOOKS, stopWords } from "./words.ts";

  let { layout, walk, key }: { layout: StageLayout; walk: WalkLayout; key: KeyPicture } = $props();
  const scene = useScene();

  /** The ring is gone along, clockwise, only for who stands in. */
  const hasFallbacks = $derived(walk.stops.some((stop) => stop.step.role !== "owner"));
  const tip = $derived(at(layout.centre, walk.to, walk.radius));
  const angle = $derived(slotAngle(key));
  const inner = $derived(layout.radius - layout.band);
  const notch = $derived(
    walk.isFanned
      ? radial(layout.centre, angle, inner - 1, layout.radius + 1)
      : radial(layout.centre, angle, inner - 2, inner + 4) + radial(layout.centre, angle, layout.radius - 4, layout.radius + 1),
  );
</script>

<!-- A notch at both edges of the arc, so that its letter stays whole. -->
<path
  d={notch}
  stroke="var(--bg)"
  stroke-width={layout.compact ? 1.6 : walk.isFanned ? 1.4 : 2.4}
/>

{#if !walk.isFanned && hasFallbacks}
  <path d={arc(layout.centre, walk.radius, walk.from, walk.to)} fill="none" stroke="var(--ink)" stroke-width="1.5" />
  <path d="M-1-4.5L6 0-1 4.5Z" fill="var(--ink)" transform="translate({short(tip.x)} {short(tip.y)}) rotate({short(walk.to)})" />
{/if}
{#each walk.stops as stop, index (index)}
  {#if stop.leader}
    <path d={stop.leader} stroke="var(--casing)" stroke-width="4" />
    <path d={stop.leader} stroke="var(--ink)" stroke-width="1.2" />
  {/if}
{/each}
{#each walk.stops as stop, index (index)}
  {const { x, y } = $derived(stop.point)}
  {#if stop.role === "hint"}
    <Glyph name="hint" role="hint" {x} {y} scale={layout.compact ? 1.05 : 1.35} />
  {:else if stop.role === "spare" || stop.role === "fallbackDown"}
    <Glyph name="fallback" role={stop.role === "spare" ? "muted" : "down"} {x} {y} scale={layout.compact ? 1.05 : 1.35} />
  {:else}
    {const isOwner = $derived(stop.role === "owner")}
    <circle cx={x} cy={y} r={layout.compact ? 6.5 : 8} fill={isOwner ? "var(--owner)" : "var(--bg)"} stroke={isOwner ? "var(--owner)" : "var(--down)"} stroke-width="1.6" />
    <text class="mid-a w7 {isOwner ? 'c-on-role' : 'c-down'}" font-size={layout.compact ? 9 : 11} {x} y={y + (layout.compact ? 3.4 : 4)}>{nameIn(scene, stop.step.node).length > 2 ? (stop.step.place ?? "") : nameIn(scene, stop.step.node)}</text>
  {/if}
  {#if stop.word}
    <text class="w5 {stop.word.anchor === 'end' ? 'end-a' : ''} c-{STOP_LOOKS[stop.role]}" font-size="12" x={short(stop.word.x)} y={short(stop.word.y)}>{stopWords(scene, stop.role, stop.step, walk.isSpread)}</text>
  {/if}
{/each}
{#if walk.name}
  <text
    class="b {layout.compact ? 'halo' : ''} {walk.name.anchor === 'end' ? 'end-a' : walk.name.anchor === 'middle' ? 'mid-a' : ''}"
    font-size={layout.compact ? 12 : 15}
    x={short(walk.name.x)}
    y={short(walk.name.y)}
    data-key-name>{walk.name.text}</text
  >
{/if}
