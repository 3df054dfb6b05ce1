<!--
  The siblings that a key had at the question, and below them the version that
  has replaced them.
-->
<script lang="ts">
  import type { KeyPicture } from "kvorum";
  import { useScene } from "../../context.ts";
  import { w } from "../text.svelte.ts";
  import { toneOf } from "./notes.ts";
  import { type Version, versionsOf } from "./vectors.ts";

  let { before }: { before: KeyPicture | null } = $props();
  const scene = useScene();
  const siblings = $derived(versionsOf(scene, before));
  const now = $derived(versionsOf(scene, scene.keyPicture));
  const newer = $derived(
    now.filter(({ dot }) => !siblings.some((one) => one.dot === dot)),
  );
  const isMerged = $derived(newer.length > 0 && newer.length === now.length);
</script>

{#snippet cards(versions: readonly Version[], isReplaced: boolean)}
  <ul class={{ replaced: isReplaced }}>
    {#each versions as { dot, value, vector } (dot)}
      <li class="c-{toneOf(scene, value)}">
        <b class="b">“{value}”</b>
        <span class="m">{w("vector", { vector })}</span>
      </li>
    {/each}
  </ul>
{/snippet}

<div class="merge" data-figure="merge">
  <p>{w("siblings")}</p>
  {@render cards(siblings, isMerged)}
  <div class="join" style:visibility={isMerged ? undefined : "hidden"}>
    <svg viewBox="0 0 300 50" aria-hidden="true">
      <path d="M75 2C75 30 150 10 150 40M225 2C225 30 150 10 150 40" />
      <path class="head" d="M144 39h12l-6 10Z" />
    </svg>
  </div>
  {@render cards(newer, false)}
  <p style:visibility={isMerged ? undefined : "hidden"}>{w("merged")}</p>
</div>

<style>
  .merge {
    width: min(100%, 34em);
    align-self: center;
    display: grid;
    gap: 0.4em;
    text-align: center;
    font-size: 1.1em;
  }
  ul {
    display: flex;
    justify-content: center;
    gap: 0.8em;
    min-height: 4.6em;
  }
  li {
    flex: 0 1 16.6em;
    display: grid;
    align-content: center;
    padding: 0.4em;
    background: var(--band);
    border: 2px solid;
    border-radius: 0.4em;
  }
  .replaced li {
    background: none;
    border-style: dashed;
  }
  b {
    font-size: 1.25em;
  }
  path {
    fill: none;
    stroke: var(--ink);
    stroke-width: 1.5;
  }
  .head {
    fill: var(--ink);
    stroke: none;
  }
</style>
