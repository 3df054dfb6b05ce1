<!-- The textbook's ring: a circle through the nodes, the key on it, and its way clockwise to the nodes that keep it. -->
<script lang="ts">
  import { arc, at, radial, short } from "../geometry/polar.ts";
  import type { StageLayout } from "../geometry/stage.ts";
  import type { Stop } from "../geometry/walk.ts";

  let { layout, from, stops }: { layout: StageLayout; from: number | null; stops: readonly Stop[] } = $props();
  const { centre, nodeRing, nodeRadius, nodeClear } = $derived(layout);
  const size = $derived(Math.max(4, nodeRadius / 4));
  /** One from the key to each node in turn. Its arrowhead ends at the node's edge. */
  const legs = $derived.by(() => {
    const key = from ?? 0;
    const reached = stops.filter(({ role }) => role !== "spare");
    const ends = reached.map(({ step }) => key + (((layout.angles[step.node] ?? 0) - key + 360) % 360));
    const clear = ((nodeClear - 1 + 2 * size) / nodeRing) * (180 / Math.PI);
    return reached.map(({ step }, index) => {
      const [start, end] = [ends[index - 1] ?? key, ends[index] ?? key];
      // On a short way an arrowhead would touch the key.
      const hasHead = end - start > 1.5 * clear;
      return { start, end: hasHead ? end - clear : end, hasHead, isOwner: step.role === "owner" };
    });
  });
</script>

<circle cx={centre.x} cy={centre.y} r={nodeRing} fill="none" stroke="var(--rule)" stroke-width="2" />
{#each legs as { start, end, hasHead, isOwner }, index (index)}
  {const tip = $derived(at(centre, end, nodeRing))}
  {const colour = $derived(isOwner ? "var(--ink)" : "var(--hint)")}
  <path d={arc(centre, nodeRing, start, end)} fill="none" stroke={colour} stroke-width={size / 2.4} />
  {#if hasHead}<path d="M0-1L1.8 0 0 1Z" fill={colour} transform="translate({short(tip.x)} {short(tip.y)}) rotate({short(end)}) scale({short(size)})" />{/if}
{/each}
{#if from !== null}
  {const { x, y } = $derived(at(centre, from, nodeRing))}
  {#if layout.band > 0}<path d={radial(centre, from, nodeRing, layout.radius - layout.band)} stroke="var(--ink)" stroke-width={size / 2.4} />{/if}
  <circle cx={x} cy={y} r={size} fill="var(--ink)" />
{/if}
