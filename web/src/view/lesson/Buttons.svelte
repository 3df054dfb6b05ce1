<!-- The ways on from a step. One of them is prominent. -->
<script lang="ts">
  import { t } from "../../messages/figures.ts";
  import { LESSON_NAMES } from "../../model/lesson-names.ts";
  import type { LessonAct, LessonScene } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { w } from "./text.svelte.ts";

  let { lesson, isFigure, isBare, href, hasQuestion }: { lesson: LessonScene; isFigure: boolean; isBare: boolean; href: string | null; hasQuestion: boolean } = $props();
  const { actions } = useView();
  const phase = $derived(lesson.phase);
  const isOver = $derived(phase === "answered");
  const isInSetup = $derived(lesson.run?.isInSetup === true);
  const hasNext = $derived(!isBare && lesson.step + 1 < lesson.steps);

  /** It stays one element, so that it keeps the focus from step to step. */
  const primary = $derived.by((): { label: string; name?: string; act?: LessonAct } => {
    const start = w(!hasQuestion || isFigure ? "show" : "run");
    if (phase === "opening") return { label: start };
    if (phase === "running") return { label: t(isInSetup ? "poke.skipSetup" : "poke.skip"), name: "skip", act: { kind: "skip" } };
    if (phase === "asked") return { label: start, name: "run", act: { kind: "run" } };
    if (!isOver || (isFigure && !hasNext)) return { label: w("repeat"), name: "again", act: { kind: "again" } };
    if (hasNext) return { label: w("next"), name: "next", act: { kind: "next" } };
    return lesson.number < LESSON_NAMES.length ? { label: w("nextLesson"), name: "next", act: { kind: "next" } } : { label: w("end"), name: "next", act: { kind: "close" } };
  });

  let isPaused = $derived.by(() => (void phase, void isInSetup, false));
  function togglePause(): void {
    isPaused = !isPaused;
    if (isPaused) actions.pause();
    else actions.play();
  }
</script>

<div class="buttons">
  <button type="button" class="primary" data-act={primary.name} aria-disabled={primary.act === undefined} onclick={() => primary.act && actions.lesson(primary.act)}>{primary.label}</button>
  {#if phase === "running"}
    <button type="button" class="quiet" data-act="pause" onclick={togglePause}>{t(isPaused ? "time.play" : "time.pause")}</button>
  {:else if phase === "poked" && lesson.result !== null && (hasNext || (!isFigure && lesson.number < LESSON_NAMES.length))}
    <button type="button" class="quiet" data-act="next" onclick={() => actions.lesson({ kind: "next" })}>{w("next")}</button>
  {:else if isOver && primary.name !== "again"}
    <button type="button" class="quiet" data-act="again" onclick={() => actions.lesson({ kind: "again" })}>{w("repeat")}</button>
  {/if}
  {#if isFigure ? !isBare && lesson.step > 0 && phase !== "running" : phase === "asked" && (lesson.step > 0 || lesson.number > 1)}
    <button type="button" class="quiet" data-act="back" onclick={() => actions.lesson({ kind: "back" })}>{w("back")}</button>
  {/if}
  {#if href !== null}
    <a {href} target="_blank" rel="noopener">{w("full")}</a>
  {:else if !isFigure}
    <button type="button" class="quiet" data-act="explore" onclick={() => actions.lesson({ kind: "explore" })}>{w("explore")}</button>
  {/if}
</div>

<style>
  .buttons {
    grid-area: buttons;
    position: sticky;
    bottom: 0;
    background: var(--bg);
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    align-content: start;
    gap: 0 1.1em;
  }
  .buttons > * {
    min-height: 44px;
  }
  .primary {
    padding: 0 1.3em;
    border-radius: 4px;
  }
  .primary[aria-disabled="true"] {
    opacity: 0.4;
    cursor: default;
  }
  .quiet,
  a {
    display: flex;
    align-items: center;
    min-width: 24px;
    font-size: 0.9em;
    color: var(--muted);
    text-decoration: underline;
    text-underline-offset: 4px;
  }
</style>
