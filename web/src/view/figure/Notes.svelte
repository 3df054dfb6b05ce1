<!-- The words around a figure's ring: a note beside each node, and the key's name at its arc. -->
<script lang="ts">
  import type { KeyPicture } from "kvorum";
  import { useScene } from "../context.ts";
  import { keyPlace, notePlace } from "../geometry/figure.ts";
  import { textWidth } from "../geometry/measured.svelte.ts";
  import type { StageLayout } from "../geometry/stage.ts";
  import { slotAngle } from "../geometry/walk.ts";
  import { nameIn } from "../names.ts";
  import type { Note } from "./note.ts";

  let { layout, em, notes, key }: { layout: StageLayout; em: number; notes: readonly Note[]; key: KeyPicture | null } = $props();
  const scene = useScene();
  const widthOf = (text: string): number => (text === "" ? 0 : textWidth(text, em, 600) + 2);
  const angle = $derived(key === null ? null : slotAngle(key));
  const placed = $derived(
    notes.flatMap((note, node) => {
      const name = nameIn(scene, node);
      const widths = [note.role, note.body].map(widthOf);
      return note.role === "" && note.body === "" ? [] : [{ ...note, ...notePlace(layout, em, node, widths, angle), node, name }];
    }),
  );
  const keyAt = $derived(key === null ? null : keyPlace(layout, em, slotAngle(key), widthOf(key.key), placed));
</script>

<div class="notes" style:font-size="{em}px">
  {#if keyAt !== null}<div class="key b" style:left="{keyAt.x}px" style:top="{keyAt.y}px">{key?.key}</div>{/if}
  <ul>
    {#each placed as { node, name, role, body, tone, left, right, top, bottom, align, isUpper } (node)}
      <li class={[align, { upper: isUpper }]} data-note={node} style:left="{left}px" style:width="{right - left}px" style:top="{isUpper ? bottom : top}px" style:text-align={align}>
        <div><span class="hidden-text">{name}</span> <span class="m">{role}</span></div>
        <div class="b c-{tone === 'plain' || tone === 'empty' ? 'muted' : tone}">{body}</div>
      </li>
    {/each}
  </ul>
</div>

<style>
  .notes {
    line-height: 1.25;
    pointer-events: none;
  }
  .key,
  li {
    position: absolute;
  }
  .key,
  .center {
    white-space: nowrap;
  }
  .center div {
    display: inline;
  }
  .upper {
    translate: 0 -100%;
  }
</style>
