<!-- The nodes as buttons: one tab stop, arrows go along the ring. -->
<script lang="ts">
  import { number, t } from "../../messages/index.svelte.ts";
  import { useScene } from "../context.ts";
  import type { Point } from "../geometry/polar.ts";
  import type { StageLayout } from "../geometry/stage.ts";

  let { layout, points, current, isSelection = false, labelOf, onPress, onMove, onKey }: {
    layout: StageLayout;
    points: readonly Point[];
    /** The node that has the tab stop. */
    current: number | null;
    /** Whether a press selects its node. */
    isSelection?: boolean;
    labelOf: (node: number) => string;
    onPress: (node: number) => void;
    /** An arrow key has led to this node. */
    onMove: (node: number) => void;
    /** Hears all other keys. */
    onKey?: (node: number, event: KeyboardEvent) => void;
  } = $props();
  const scene = useScene();
  const buttons = $state<HTMLButtonElement[]>([]);
  const nodes = $derived(scene.picture?.nodes ?? []);
  /** Half the side of the least that can be met. */
  const LEAST = 12;
  /** Never over a neighbour. */
  const size = $derived(Math.min(Math.max(LEAST, layout.nodeRadius + 3), layout.nodeSpace / 2));
  /** Where neighbours leave less, there is still room towards the middle and away from it. */
  const length = $derived(Math.max(LEAST, size));

  function move(event: KeyboardEvent, index: number): void {
    const by = event.key === "ArrowRight" || event.key === "ArrowDown" ? 1 : event.key === "ArrowLeft" || event.key === "ArrowUp" ? -1 : 0;
    if (by !== 0 && nodes.length > 0) {
      event.preventDefault();
      event.stopPropagation();
      const next = (index + by + nodes.length) % nodes.length;
      onMove(next);
      buttons[next]?.focus();
    } else {
      onKey?.(index, event);
    }
  }
</script>

<ul aria-label={t("stage.nodes")}>
  {#each nodes as node, index (node.name)}
    {const point = $derived(points[index])}
    {#if point}
      <li>
        <button
          bind:this={buttons[index]}
          type="button"
          class="node"
          style:left="{point.x - size}px"
          style:top="{point.y - length}px"
          style:width="{2 * size}px"
          style:height="{2 * length}px"
          style:transform={length > size ? `rotate(${String(layout.angles[index])}deg)` : undefined}
          aria-label={labelOf(index)}
          aria-pressed={isSelection ? current === index : undefined}
          aria-keyshortcuts={isSelection && index < 9 ? number(index + 1) : undefined}
          tabindex={(current ?? 0) === index ? 0 : -1}
          data-node={node.name}
          onclick={() => onPress(index)}
          onkeydown={(event) => move(event, index)}
        ></button>
      </li>
    {/if}
  {/each}
</ul>

<style>
  .node {
    position: absolute;
    border-radius: 999px;
  }
  @media (hover: hover) {
    .node:not([aria-pressed]):hover {
      background: color-mix(in srgb, var(--ink) 12%, transparent);
    }
  }
</style>
