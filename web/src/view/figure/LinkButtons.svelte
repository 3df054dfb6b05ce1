<!-- The links between nodes as controls. A pointer hits the line itself. The keyboard has one tab stop, and arrows go from link to link. -->
<script lang="ts">
  import { t } from "../../messages/figures.ts";
  import { useScene } from "../context.ts";
  import { text, type Point } from "../geometry/polar.ts";
  import { cutOrHeal, type Poke } from "./pokes.ts";

  let { points, reach, onPoke }: {
    points: readonly Point[];
    /** The width in which a line takes clicks. */
    reach: number;
    onPoke: (poke: Poke) => void;
  } = $props();
  const scene = useScene();
  const ARROWS: Readonly<Record<string, number>> = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 };
  const links = $derived(points.flatMap((start, from) => points.map((end, to) => ({ from, to, path: `M${text(start)}L${text(end)}` })).slice(from + 1)));
  const buttons = $state<HTMLButtonElement[]>([]);
  let current = $state(0);
  let hasFocus = $state(false);

  function move(event: KeyboardEvent): void {
    const by = ARROWS[event.key];
    if (by === undefined) return;
    event.preventDefault();
    buttons.at((current + by) % links.length)?.focus();
  }
</script>

<svg aria-hidden="true">
  {#each links as { from, to, path }, index (index)}
    <g class={{ focused: hasFocus && index === current }} role="presentation" data-link="{from} {to}" onclick={() => onPoke(cutOrHeal(scene, from, [to]))}>
      <path d={path} stroke-width={reach} />
      <path class="mark" d={path} stroke-width="3" />
    </g>
  {/each}
</svg>
<div role="toolbar" aria-label={t("poke.links")}>
  {#each links as { from, to }, index (index)}
    {const poke = $derived(cutOrHeal(scene, from, [to]))}
    <button
      bind:this={buttons[index]}
      type="button"
      class="hidden-text"
      aria-label={poke.label}
      tabindex={index === current ? 0 : -1}
      onclick={() => onPoke(poke)}
      onkeydown={move}
      onfocus={() => ([current, hasFocus] = [index, true])}
      onblur={() => (hasFocus = false)}
    ></button>
  {/each}
</div>

<style>
  svg {
    position: absolute;
    inset: 0;
    width: 100%;
    height: 100%;
  }
  button {
    top: 50%;
  }
  path {
    pointer-events: stroke;
    cursor: pointer;
  }
  .focused .mark {
    stroke: var(--ink);
  }
  @media (hover: hover) {
    g:hover .mark {
      stroke: var(--ink);
    }
  }
</style>
