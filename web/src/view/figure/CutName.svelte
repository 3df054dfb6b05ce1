<!--
  Where the network is cut in two: a band along the line that the ring draws,
  and its name.
-->
<script lang="ts">
  import { t } from "../../messages/figures.ts";
  import { useScene } from "../context.ts";
  import { cutLine, halvesOf } from "../geometry/cut.ts";
  import type { StageLayout } from "../geometry/stage.ts";

  let { layout, em }: { layout: StageLayout; em: number } = $props();
  const scene = useScene();
  const line = $derived.by(() => {
    const count = layout.angles.length;
    const [halves, ...others] = halvesOf(scene.picture?.cuts ?? [], count);
    if (halves === undefined || others.length > 0) return null;
    const { one, other } = halves;
    // A node that is cut off alone stands too near to the line to leave room
    // for a name.
    const isParted =
      one.length + other.length === count &&
      Math.min(one.length, other.length) > 1;
    return isParted ? cutLine(layout, halves) : null;
  });
</script>

{#if line !== null}
  {const { from, to } = $derived(line)}
  <svg width={layout.width} height={layout.height} aria-hidden="true">
    <line x1={from.x} y1={from.y} x2={to.x} y2={to.y} stroke-width={1.2 * em} />
  </svg>
  <b
    class="b c-down"
    data-cut
    style:font-size="{em}px"
    style:left="{(from.x + to.x) / 2}px"
    style:top="{(from.y + to.y) / 2}px"
  >
    {t("poke.cutName")}
  </b>
{/if}

<style>
  svg,
  b {
    position: absolute;
    pointer-events: none;
  }
  svg {
    inset: 0;
    stroke: var(--down);
    opacity: 0.18;
  }
  b {
    translate: -50% -50%;
    padding: 0 0.4em;
    white-space: nowrap;
    background: var(--bg);
    border: 1px solid;
    border-radius: 0.3em;
  }
</style>
