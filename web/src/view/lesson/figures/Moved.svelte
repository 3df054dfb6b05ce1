<!-- The copies of all partitions as a ring, with those marked that have moved. Beside it, what hash modulo n would move. -->
<script lang="ts">
  import type { ClusterPicture } from "kvorum";
  import { movedByModulo, movedCopies, percentOf } from "../../../model/lessons/moved.ts";
  import { useView } from "../../context.ts";
  import { arc, at } from "../../geometry/polar.ts";
  import { namesIn } from "../../names.ts";
  import { w } from "../text.svelte.ts";
  import Area from "./Area.svelte";

  let { picture, before, withModulo }: { picture: ClusterPicture; before: ClusterPicture; withModulo: boolean } = $props();
  const CENTRE = { x: 0, y: 0 };
  const { scene } = useView();
  const key = $derived(scene.keyPicture);
  const rings = $derived([
    { name: "ringMoved", cells: movedCopies(before.owners, picture.owners) } as const,
    ...(withModulo ? [{ name: "moduloMoved", cells: movedByModulo(before, picture) } as const] : []),
  ]);
</script>

<Area name="moved">
  {#snippet children({ width, height, em })}
    {const size = $derived(Math.min(width / rings.length - em, height - 1.6 * em))}
    {const [outer, band] = $derived([size / 2 - 0.8 * em, size * 0.15])}
    <div class="rings">
      {#each rings as { name, cells } (name)}
        {const step = $derived(360 / cells.length)}
        <div class="ring">
          <svg width={size} height={size} viewBox="{-size / 2} {-size / 2} {size} {size}" aria-hidden="true">
            {#each [false, true] as isMoved (isMoved)}
              {const thickness = $derived(band / (cells[0]?.length ?? 1))}
              {const arcs = $derived(cells.flatMap((copies, index) => copies.map((one, track) => (one === isMoved ? arc(CENTRE, outer - (track + 0.5) * thickness, (index + 0.08) * step, (index + 0.92) * step) : ""))))}
              <path class={{ moved: isMoved }} d={arcs.join("")} stroke-width={thickness - 1} />
            {/each}
            {#if name === "ringMoved" && key !== null}
              {const { x, y } = $derived(at(CENTRE, (key.partition + 0.5) * step, outer + 0.45 * em))}
              <circle cx={x} cy={y} r={0.3 * em} />
            {/if}
          </svg>
          <div class="middle" style:top="{size / 2}px"><b>{percentOf(cells)}%</b>{w("moved")}</div>
          <div class="b">{w(name)}</div>
        </div>
      {/each}
    </div>
  {/snippet}
</Area>
{#if key !== null}<p class="key m"><span class="dot"></span> {w("keyPlace", { key: key.key, partition: key.partition, nodes: namesIn(scene, picture.owners[key.partition] ?? []).join(", ") })}</p>{/if}

<style>
  .rings {
    height: 100%;
    display: flex;
    justify-content: space-evenly;
    align-items: center;
  }
  .ring {
    position: relative;
    display: grid;
    justify-items: center;
  }
  .middle {
    position: absolute;
    translate: 0 -50%;
    display: grid;
    line-height: 1.2;
  }
  .middle,
  .key {
    text-align: center;
  }
  b {
    font-size: 1.6em;
  }
  path {
    fill: none;
    stroke: var(--hair);
  }
  .moved {
    stroke: var(--flight);
  }
  circle {
    fill: var(--ink);
  }
  .dot {
    display: inline-block;
    border: 0.3em solid var(--ink);
    border-radius: 50%;
  }
</style>
