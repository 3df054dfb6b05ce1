<!-- The nodes as buttons: one tab stop, arrows go along the ring. -->
<script lang="ts">
  import { number, t, tn } from "../../messages/index.svelte.ts";
  import { chooseNode } from "../choose.ts";
  import { useView } from "../context.ts";
  import type { Point } from "../geometry/polar.ts";
  import { nodeAngle, type StageLayout } from "../geometry/stage.ts";
  import { nameIn, stateName } from "../names.ts";

  let { layout, points }: { layout: StageLayout; points: readonly Point[] } = $props();
  const view = useView();
  const { scene } = view;
  const buttons = $state<HTMLButtonElement[]>([]);
  const nodes = $derived(scene.picture?.nodes ?? []);
  /** Half the side of the least that can be met. */
  const LEAST = 12;
  /** Never over a neighbour. */
  const size = $derived(Math.min(Math.max(LEAST, layout.nodeRadius + 3), layout.nodeSpace / 2));
  /** Where neighbours leave less, there is still room towards the middle and away from it. */
  const length = $derived(Math.max(LEAST, size));

  function nameOf(index: number): string {
    const node = nodes[index];
    const holes = { node: nameIn(scene, index), state: node === undefined ? "" : stateName(node) };
    return node !== undefined && node.hints > 0 ? tn("node.buttonHints", node.hints, holes) : t("node.button", holes);
  }

  function move(event: KeyboardEvent, index: number): void {
    const by = event.key === "ArrowRight" || event.key === "ArrowDown" ? 1 : event.key === "ArrowLeft" || event.key === "ArrowUp" ? -1 : 0;
    if (by !== 0 && nodes.length > 0) {
      event.preventDefault();
      event.stopPropagation();
      const next = (index + by + nodes.length) % nodes.length;
      chooseNode(view, next);
      buttons[next]?.focus();
    }
  }
</script>

<ul aria-label={t("stage.nodes")}>
  {#each nodes as node, index (node.name)}
    {@const point = points[index]}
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
          style:transform={length > size ? `rotate(${String(nodeAngle(index, nodes.length))}deg)` : undefined}
          aria-label={nameOf(index)}
          aria-pressed={scene.selectedNode === index}
          aria-keyshortcuts={index < 9 ? number(index + 1) : undefined}
          tabindex={(scene.selectedNode ?? 0) === index ? 0 : -1}
          data-node={node.name}
          onclick={() => chooseNode(view, index)}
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
</style>
