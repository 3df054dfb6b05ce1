<!-- The real ring: equal partitions with their first owners, the key's partition, and the walk to its fallback. -->
<script lang="ts">
  import type { ClusterPicture } from "kvorum";
  import { useView } from "../../context.ts";
  import { nameIn, namesIn } from "../../names.ts";
  import { w } from "../text.svelte.ts";
  import Area from "./Area.svelte";
  import { arc, pointAt } from "./shapes.ts";

  let { picture, isWalked }: { picture: ClusterPicture; isWalked: boolean } = $props();
  const { scene } = useView();
  const count = $derived(picture.owners.length);
  const key = $derived(isWalked ? scene.keyPicture : null);
  const fallback = $derived(key?.walk.find(({ role }) => role === "fallback"));
  const ownersOf = (partition: number): string => w("ownersAre", { partition, nodes: namesIn(scene, picture.owners[partition] ?? []).join(", ") });
  /** The room that a letter needs along the ring. */
  const LETTER_PX = 12;
</script>

<Area name="partitions">
  {#snippet children({ width, height, em })}
    {@const radius = Math.min(width, height) / 2 - em}
    {@const pitch = (2 * Math.PI * radius) / count}
    <svg {width} {height} viewBox="{-width / 2} {-height / 2} {width} {height}" aria-hidden="true">
      {#each picture.owners as [first = 0], partition (partition)}
        {@const look = partition === key?.partition ? "key" : partition === fallback?.partition ? "fallback" : ""}
        {@const { x, y } = pointAt((partition + 0.5) / count, radius)}
        <path class={look} d={arc((partition + 0.05) / count, (partition + 0.95) / count, radius)} stroke-width={1.9 * em} />
        {#if pitch >= LETTER_PX}<text class={look} {x} {y} font-size={Math.min(em, 0.8 * pitch)}>{nameIn(scene, first)}</text>{/if}
      {/each}
    </svg>
    <div class="middle">
      {#if key === null}
        <span class="m">{w("partitionCount", { count })}</span>
      {:else}
        <b class="b">{key.key}</b>
        <span class="c-owner">{ownersOf(key.partition)}</span>
        {#if fallback !== undefined}
          <span class="c-hint">{ownersOf(fallback.partition)}</span>
          <span class="c-hint">{w("fallbackIs", { node: nameIn(scene, fallback.node) })}</span>
        {/if}
      {/if}
    </div>
  {/snippet}
</Area>

<style>
  path {
    fill: none;
    stroke: var(--hair);
  }
  path.key {
    stroke: var(--owner);
  }
  path.fallback {
    stroke: var(--hint-fill);
  }
  text {
    text-anchor: middle;
    dominant-baseline: central;
  }
  text.key {
    fill: var(--on-role);
  }
  text.fallback {
    fill: var(--on-hint);
  }
  .middle {
    position: absolute;
    left: 50%;
    top: 50%;
    translate: -50% -50%;
    max-width: 11em;
    display: grid;
    text-align: center;
  }
</style>
