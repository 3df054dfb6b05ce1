<!-- The playground's stage: the ring, what a pointer does on it, and the instruments in its corners. -->
<script lang="ts">
  import { number, t, tn } from "../../messages/index.svelte.ts";
  import { SLOT_COUNT } from "../../model/scene.ts";
  import { chooseNode } from "../choose.ts";
  import { useView } from "../context.ts";
  import { cutInTwo } from "../faults.ts";
  import { sidesOf } from "../geometry/cut.ts";
  import { numeralSpots } from "../geometry/dial.ts";
  import type { Point } from "../geometry/polar.ts";
  import { LETTERED_PARTITIONS_MAX, matrixRoom, nodePoints, stageLayout, tokenAngles, TRACKED_NODES_MAX } from "../geometry/stage.ts";
  import { hasSlots, isOneRedis, isPlain } from "../kinds.ts";
  import { nameIn, stateName } from "../names.ts";
  import { ui } from "../ui.svelte.ts";
  import { liveCorners, simulatedCorners } from "./corners.ts";
  import FaultKeys from "./FaultKeys.svelte";
  import Legend from "./Legend.svelte";
  import Matrix from "./Matrix.svelte";
  import NodeButtons from "./NodeButtons.svelte";
  import Quorum from "./Quorum.svelte";
  import Ring from "./Ring.svelte";
  import StageTrouble from "./StageTrouble.svelte";

  let { isCompact = false, isBare = false }: {
    isCompact?: boolean;
    /** Without instruments and legend: they are elsewhere. */
    isBare?: boolean;
  } = $props();
  const view = useView();
  const { scene } = view;
  const THUMB = 22;
  let width = $state(0);
  let height = $state(0);
  let ring = $state<Ring>();
  let drag = $state<{ from: Point; to: Point } | null>(null);

  /** Before the first picture, as many hollow nodes as the page starts with. */
  const nodeCount = $derived(scene.picture?.nodes.length ?? 5);
  const partitions = $derived(scene.picture?.owners.length || 64);
  const hasDial = $derived(hasSlots(scene));
  const isTracked = $derived(hasDial && partitions > LETTERED_PARTITIONS_MAX);
  const hasCorners = $derived(!isCompact && !isBare && width >= (isPlain(scene) ? 500 : 620) && height >= (ui.isNarrow && !isPlain(scene) ? 548 : 470));
  const hasMatrix = $derived(hasCorners && !isPlain(scene) && scene.mode === "simulated" && scene.picture !== null && nodeCount <= 7);
  const names = $derived(Array.from({ length: nodeCount }, (_, node) => nameIn(scene, node)));
  /** Of a live cluster whose dial has tracks: whose tracks those are. */
  const hasTracks = $derived(hasCorners && scene.mode === "live" && isTracked && scene.picture !== null);
  const tracks = $derived(
    hasTracks
      ? [t("stage.partitions", { count: partitions }), t("stage.fromOutside"), nodeCount <= TRACKED_NODES_MAX ? names.join(", ") : `${names[scene.selectedNode ?? 0] ?? ""}, ${t("stage.others")}`]
      : [],
  );
  const corners = $derived(!hasCorners ? null : scene.mode === "live" ? liveCorners(tracks) : simulatedCorners(hasMatrix, names));
  const angles = $derived(hasDial ? tokenAngles(scene.picture) : null);
  const layout = $derived(
    stageLayout({ width, height, nodeCount, partitionCount: hasDial ? partitions : 0, compact: isCompact, corners, replicas: scene.picture?.keyspace.n ?? 3, angles }),
  );
  const points = $derived(nodePoints(layout));
  const numerals = $derived(isCompact || isBare || !hasDial ? [] : numeralSpots(layout, isTracked).map((spot, quarter) => ({ ...spot, text: number((quarter * SLOT_COUNT) / 4) })));
  /** The sentences of the matrix stand level with the ring's upper left. */
  const isWalkNear = $derived((ring?.walkAngles() ?? []).some((angle) => (angle % 360) > 245 && (angle % 360) < 325));
  const canCut = $derived(scene.mode === "simulated" && scene.picture !== null && !isCompact);

  const choose = (node: number): void => void chooseNode(view, node);

  function nodeLabel(index: number): string {
    const node = scene.picture?.nodes[index];
    const holes = { node: nameIn(scene, index), state: node === undefined ? "" : stateName(node) };
    return node !== undefined && node.hints > 0 ? tn("node.buttonHints", node.hints, holes) : t("node.button", holes);
  }

  function place(event: PointerEvent): Point {
    const box = event.currentTarget instanceof Element ? event.currentTarget.getBoundingClientRect() : { left: 0, top: 0, width };
    // In a lecture the stage is drawn larger than it is laid out.
    const scale = width / (box.width || width);
    return { x: (event.clientX - box.left) * scale, y: (event.clientY - box.top) * scale };
  }

  function onDown(event: PointerEvent): void {
    const point = place(event);
    if (ring?.pick(point.x, point.y) === true || event.button !== 0) {
      return;
    }
    if (canCut) {
      drag = { from: point, to: point };
    } else if (isCompact) {
      pickNode(point);
    }
  }

  /** Discs of many nodes are smaller than a thumb: the nearest is meant. */
  function pickNode(point: Point): void {
    const distances = points.map(({ x, y }) => Math.hypot(x - point.x, y - point.y));
    const least = Math.min(...distances);
    if (least <= THUMB) {
      choose(distances.indexOf(least));
    }
  }

  function onMove(event: PointerEvent): void {
    if (drag !== null) {
      drag = { from: drag.from, to: place(event) };
    }
  }

  function onUp(): void {
    const line = drag;
    drag = null;
    if (line !== null && Math.hypot(line.to.x - line.from.x, line.to.y - line.from.y) > layout.nodeRadius * 2) {
      const halves = sidesOf(line, points);
      if (halves !== null) {
        cutInTwo(view, halves);
      }
    }
  }
</script>

{#snippet titled(words: readonly string[])}
  {#each words as line, index (index)}<div class={index === 0 ? "b c-ink" : ""}>{line}</div>{/each}
{/snippet}

<div class={["stage", { compact: isCompact }]} role="group" aria-label={t("stage.label")} bind:clientWidth={width} bind:clientHeight={height} data-stage>
  {#if width > 0 && height > 0}
    <Ring bind:this={ring} {layout} {points} {numerals} dial={hasDial ? "table" : "none"} isClockwise={angles !== null}>
      <!-- Pointing at the stage is a second way to what the buttons and keys do. -->
      <div class="layer" role="presentation" onpointerdown={onDown} onpointermove={onMove} onpointerup={onUp} onpointercancel={() => (drag = null)}>
        {#if drag}<svg {width} {height} aria-hidden="true"><line x1={drag.from.x} y1={drag.from.y} x2={drag.to.x} y2={drag.to.y} stroke="var(--down)" stroke-width="1.4" stroke-dasharray="5 4" /></svg>{/if}
      </div>
    </Ring>
    <NodeButtons {layout} {points} current={scene.selectedNode} labelOf={nodeLabel} onPress={choose} onMove={choose} isSelection />
    {#if hasCorners && scene.picture}
      {#if hasMatrix}<div class="corner matrix"><Matrix room={matrixRoom(layout, nodeCount, isWalkNear)} /></div>{/if}
      {#if !isOneRedis(scene) && !isPlain(scene)}<div class="corner quorum"><Quorum /></div>{/if}
      {#if scene.mode === "simulated"}
        <div class="corner faults"><FaultKeys /></div>
      {:else if hasTracks}
        <div class="corner faults t12 m r">{@render titled(tracks)}</div>
      {/if}
    {/if}
    {#if !isCompact && !isBare}<div class="legend"><Legend /><button type="button" class="ul t12 m" aria-keyshortcuts="T" onclick={() => (ui.isTable = true)}>{t("stage.asTable")}</button></div>{/if}
    <StageTrouble starting={tn("stage.starting", nodeCount)} x={layout.centre.x} y={layout.centre.y} room={Math.min(216, 2 * (layout.nodeRing - layout.nodeRadius - 16))} events={number(scene.events)} />
  {/if}
</div>

<style>
  .stage {
    position: absolute;
    inset: 0;
    overflow: hidden;
  }
  .layer {
    position: absolute;
    inset: 0;
    touch-action: pan-y;
  }
  .corner {
    position: absolute;
  }
  .matrix {
    left: 24px;
    top: 60px;
  }
  .quorum {
    right: 24px;
    top: 62px;
  }
  .faults {
    right: 24px;
    bottom: 52px;
  }
  .legend {
    position: absolute;
    left: 24px;
    right: 24px;
    bottom: 10px;
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: 22px;
  }
</style>
