<!-- The textbook's ring: hashed positions of nodes, and a key that walks clockwise to the next one. -->
<script lang="ts">
  import { KEY } from "../../../model/lessons/step.ts";
  import type { TokenRing } from "../../../model/lessons/textbook.ts";
  import { useView } from "../../context.ts";
  import { nameIn, namesIn } from "../../names.ts";
  import { w } from "../text.svelte.ts";
  import Area from "./Area.svelte";
  import { arc, line, pointAt } from "./shapes.ts";
  import Shares from "./Shares.svelte";

  let { ring, isWalked }: { ring: TokenRing; isWalked: boolean } = $props();
  const { scene } = useView();
  const first = $derived(ring.walk[0] ?? 0);
  const isNamed = $derived(ring.tokens.length === ring.shares.length);
  const walkEnd = $derived(ring.tokenAt < ring.keyAt ? ring.tokenAt + 1 : ring.tokenAt);
</script>

<Area name="tokens">
  {#snippet children({ width, height, em })}
    {@const radius = Math.min(width, height) / 2 - 1.2 * em}
    {@const inner = radius - 1.5 * em}
    {@const key = pointAt(ring.keyAt, inner)}
    <svg {width} {height} viewBox="{-width / 2} {-height / 2} {width} {height}" aria-hidden="true">
      <circle class="band" r={radius} stroke-width={em} />
      {#if isWalked}<path class="owned" stroke-width={em} d={ring.tokens.map(({ node, from, at }) => (node === first ? arc(from, at, radius) : "")).join("")} />{/if}
      {#if isNamed}
        {#each ring.tokens as { node, at } (node)}
          {@const { x, y } = pointAt(at, radius)}
          <circle class="token" cx={x} cy={y} r={0.95 * em} />
          <text class="b" {x} {y}>{nameIn(scene, node)}</text>
        {/each}
        {#if isWalked}
          <path class="walk" d={arc(ring.keyAt, walkEnd, inner)} />
          <path class="head" d="M2 {-inner}l-9 -5v10z" transform="rotate({360 * walkEnd})" />
        {/if}
      {:else}
        <path class="ticks" d={ring.tokens.map(({ at }) => line(pointAt(at, radius + 0.6 * em), pointAt(at, radius + em))).join("")} />
      {/if}
      <circle class="head" cx={key.x} cy={key.y} r={0.35 * em} />
    </svg>
    <div class="middle">
      <b class="b c-flight">{KEY}</b>
      {#if isWalked}<span>{namesIn(scene, ring.walk.slice(0, 3)).join(" → ")}</span>{/if}
    </div>
  {/snippet}
</Area>
<p class="note m">{isWalked ? w("ringModelOwned", { node: nameIn(scene, first) }) : w("ringModel")}</p>
{#if isWalked}<Shares title={w("ringShare")} amounts={ring.shares} unit="%" />{/if}

<style>
  .band,
  path {
    fill: none;
    stroke: var(--hair);
  }
  .owned {
    stroke: var(--owner);
  }
  .ticks {
    stroke: var(--muted);
    stroke-width: 0.6;
  }
  .token {
    fill: var(--raised);
    stroke: var(--ink);
    stroke-width: 1.5;
  }
  .walk {
    stroke: var(--flight);
    stroke-width: 2;
  }
  .head {
    fill: var(--flight);
    stroke: none;
  }
  text {
    text-anchor: middle;
    dominant-baseline: central;
  }
  .middle {
    position: absolute;
    left: 50%;
    top: 50%;
    translate: -50% -50%;
    display: grid;
  }
  .middle,
  .note {
    text-align: center;
  }
</style>
