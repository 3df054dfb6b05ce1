<!-- The textbook's ring: hashed positions of nodes, and a key that walks clockwise to the next one. -->
<script lang="ts">
  import { KEY } from "../../../model/lessons/step.ts";
  import { type TokenRing, without } from "../../../model/lessons/textbook.ts";
  import { useView } from "../../context.ts";
  import { nameIn, namesIn } from "../../names.ts";
  import { w } from "../text.svelte.ts";
  import Area from "./Area.svelte";
  import NodeSwitch from "./NodeSwitch.svelte";
  import { arc, line, pointAt } from "./shapes.ts";
  import Shares from "./Shares.svelte";

  let { whole, isWalked }: { whole: TokenRing; isWalked: boolean } = $props();
  const { scene } = useView();
  /** The model leaves out the servers that are stopped in the lesson's cluster. */
  const ring = $derived(without(whole, scene.picture?.nodes.flatMap(({ isRunning }, node) => (isRunning ? [] : [node])) ?? []));
  const first = $derived(ring.walk[0]);
  const isNamed = $derived(whole.tokens.length === whole.shares.length);
  const walkEnd = $derived(ring.tokenAt < ring.keyAt ? ring.tokenAt + 1 : ring.tokenAt);
</script>

<Area name="tokens">
  {#snippet children({ width, height, em })}
    {@const radius = Math.min(width, height) / 2 - 1.4 * em}
    {@const inner = radius - 1.9 * em}
    {@const key = pointAt(ring.keyAt, inner)}
    <svg {width} {height} viewBox="{-width / 2} {-height / 2} {width} {height}" aria-hidden="true">
      <circle class="band" r={radius} stroke-width={em} />
      {#if isWalked}<path class="owned" stroke-width={em} d={ring.tokens.map(({ node, from, at }) => (node === first ? arc(from, Math.min(at, from + 0.999), radius) : "")).join("")} />{/if}
      {#if isNamed}
        {#if isWalked && first !== undefined}
          <path class="walk" d={arc(ring.keyAt, walkEnd, inner)} />
          <path class="head" d="M2 {-inner}l-9 -5v10z" transform="rotate({360 * walkEnd})" />
        {/if}
      {:else}
        <path class="ticks" d={ring.tokens.map(({ at }) => line(pointAt(at, radius + 0.6 * em), pointAt(at, radius + em))).join("")} />
      {/if}
      <circle class="head" cx={key.x} cy={key.y} r={0.35 * em} />
    </svg>
    {#each isNamed ? whole.tokens : [] as { node, at } (node)}
      {@const { x, y } = pointAt(at, radius)}
      <div class="token" style:left="{width / 2 + x}px" style:top="{height / 2 + y}px"><NodeSwitch {node} isModel /></div>
    {/each}
    <div class="middle">
      <b class="b c-flight">{KEY}</b>
      {#if isWalked}<span>{namesIn(scene, ring.walk.slice(0, 3)).join(" → ")}</span>{/if}
    </div>
  {/snippet}
</Area>
<p class="note m">{isWalked && first !== undefined ? w("ringModelOwned", { node: nameIn(scene, first) }) : w("ringModel")}</p>
<div style:visibility={isWalked ? undefined : "hidden"}><Shares title={w("ringShare")} amounts={ring.shares} unit="%" switches={isNamed ? null : "servers"} /></div>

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
    position: absolute;
    translate: -50% -50%;
  }
  .walk {
    stroke: var(--flight);
    stroke-width: 2;
  }
  .head {
    fill: var(--flight);
    stroke: none;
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
