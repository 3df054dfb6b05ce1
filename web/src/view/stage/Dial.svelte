<!-- The dial: its band, or tracks if the partitions are too many for letters; the arcs of the selected node; the heat of a live cluster. -->
<script lang="ts">
  import { useScene } from "../context.ts";
  import { arcsOf, heatBars, tracks } from "../geometry/dial.ts";
  import { LETTERED_PARTITIONS_MAX, type StageLayout } from "../geometry/stage.ts";

  let { layout, selected }: { layout: StageLayout; selected: number | null } = $props();
  const scene = useScene();

  const owners = $derived(scene.picture?.owners ?? []);
  const isTracked = $derived(owners.length > LETTERED_PARTITIONS_MAX);
  const ownArcs = $derived(isTracked || selected === null ? "" : arcsOf(layout, owners, selected));
  const shown = $derived(isTracked ? tracks(layout, owners, scene.picture?.nodes.length ?? 0, selected) : []);
  const heat = $derived(scene.live?.heat);
  const bars = $derived(heat === undefined || owners.length === 0 ? [] : heatBars(layout, heat, owners.length));
</script>

<circle cx={layout.centre.x} cy={layout.centre.y} r={layout.radius - layout.band / 2} fill="none" stroke="var(--band)" stroke-width={layout.band} />
{#each shown as { node, path } (node)}
  {const isSelected = $derived(node === selected)}
  <path d={path} fill="none" stroke={isSelected ? "var(--ink)" : "var(--quiet)"} opacity={isSelected ? 1 : 0.8} stroke-width={owners.length > 2048 ? 0.5 : 1.05} />
{/each}
{#each { length: Math.max(0, shown.length - 1) }, index (index)}
  <circle cx={layout.centre.x} cy={layout.centre.y} r={layout.radius - ((index + 1) * layout.band) / shown.length} fill="none" stroke="var(--hair)" />
{/each}
<circle cx={layout.centre.x} cy={layout.centre.y} r={layout.radius} fill="none" stroke="var(--rule)" />
<circle cx={layout.centre.x} cy={layout.centre.y} r={layout.radius - layout.band} fill="none" stroke="var(--rule)" />
<path d={ownArcs} fill="none" stroke="var(--ink)" stroke-width={layout.compact ? 2 : 2.5} />
{#each bars as { share, width, path } (share)}<path d={path} stroke="var(--fourth)" stroke-width={width} opacity={0.3 + 0.7 * share} data-heat={share} />{/each}
