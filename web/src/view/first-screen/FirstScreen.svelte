<!-- The running cluster at the top of the essay. `essay.css` places its two parts, and hides the still picture when they are there. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { t } from "../../messages/figures.ts";
  import type { FirstScreen } from "../../model/first-screen.svelte.ts";
  import { provideScene } from "../context.ts";
  import RingFigure from "../figure/RingFigure.svelte";
  import { hearSample, SAMPLE } from "../geometry/measured.svelte.ts";
  import { remembering } from "../remember.ts";
  import { isPassing, sentenceOf } from "../trouble.ts";
  import { ui } from "../ui.svelte.ts";
  import { consequenceOf, damageOf, notesOf } from "./words.ts";
  import Writes from "./Writes.svelte";

  let { cluster }: { cluster: FirstScreen } = $props();
  // svelte-ignore state_referenced_locally
  const scene = remembering(cluster.scene);
  provideScene(scene);

  let width = $state(0);
  let height = $state(0);
  let sample = $state(0);
  let visibility = $state<DocumentVisibilityState>("visible");
  let isInView = $state(true);
  let isPaused = $derived(ui.isStill);
  const isPlaying = $derived(isInView && visibility === "visible" && !isPaused);
  $effect(() => cluster.setPlaying(isPlaying));
  $effect(() => hearSample(sample));

  const damage = $derived(damageOf(cluster));
  const consequence = $derived(consequenceOf(cluster));
  let wasPoked = $state(false);
  /** Once for each poke: a sentence for each write would never let a screen reader finish. */
  const announced = $derived(wasPoked && !cluster.isSettling ? untrack(() => `${damage} ${consequence}`) : "");

  function watch(element: Element): () => void {
    const observer = new IntersectionObserver((entries) => (isInView = entries.at(-1)?.isIntersecting === true));
    observer.observe(element);
    return () => observer.disconnect();
  }
</script>

<svelte:document bind:visibilityState={visibility} />

{#if scene.trouble !== null && !isPassing(scene.trouble)}
  <p class="panel c-down" role="alert">{sentenceOf(scene.trouble, { event: scene.events })}</p>
{:else if cluster.isReady}
  <div class="cluster" data-playing={isPlaying || scene.isPlaying} bind:clientWidth={width} bind:clientHeight={height} {@attach watch}>
    {#if width > 0 && height > 0}
      <RingFigure
        room={{ width, height, em: Math.min(width, height) < 440 ? 12 : 15 }}
        dial="circle"
        notes={notesOf(scene, cluster)}
        onPoke={({ fault }) => {
          wasPoked = true;
          cluster.poke(fault);
        }}
      />
    {/if}
  </div>
  <div class="panel">
    <p data-status><b class="b c-down">{damage}</b> {consequence}</p>
    <Writes writes={cluster.writes} />
    <div class="controls m">
      <button type="button" onclick={() => (isPaused = !isPaused)}>{t(isPaused ? "time.play" : "time.pause")}</button>
      {#if wasPoked}<button type="button" onclick={() => cluster.reset()}>{t("first.reset")}</button>{/if}
      <span class="grow r">{t(cluster.dead.length > 0 ? "first.revive" : "first.real")}</span>
    </div>
    <div class="hidden-text" role="status">{announced}</div>
  </div>
{/if}
<div class="measured t12" aria-hidden="true" bind:clientWidth={sample}>{SAMPLE}</div>

<style>
  [data-status] {
    min-height: 4.9em;
  }
  .controls {
    display: flex;
    align-items: center;
    gap: 1em;
    border-top: 1px solid var(--hair);
    font-size: max(12px, 0.8em);
  }
  button {
    min-width: 2.8em;
    min-height: 44px;
    color: var(--ink);
    text-decoration: underline;
    text-underline-offset: 4px;
  }
</style>
