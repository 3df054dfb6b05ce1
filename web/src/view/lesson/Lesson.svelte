<!-- One step of a lesson: its text, its figures with a caption, and one prominent button. It fills the box that it is put in. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { LESSON_NAMES } from "../../model/lesson-names.ts";
  import type { LessonAct } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { clock } from "../names.ts";
  import Figures from "./Figures.svelte";
  import Question from "./Question.svelte";
  import { captionOf, closingOf, text, w } from "./text.svelte.ts";

  let { isFigure = false, href = null }: {
    /** In another text it has no title and no question, and stays in its lesson. */
    isFigure?: boolean;
    /** Of the full lesson, for a figure that links to it. */
    href?: string | null;
  } = $props();
  const { scene, actions, say } = useView();
  const lesson = $derived(scene.lesson);
  const step = $derived(lesson === null ? undefined : text.stepOf(lesson));
  const phase = $derived(lesson?.phase);
  const isOver = $derived(phase === "answered");
  const closing = $derived(isOver && step !== undefined && lesson?.result != null ? closingOf(scene, step.close, lesson.result) : "");
  const caption = $derived.by(() => {
    if (phase !== "running") return phase === "opening" ? w("opening") : "";
    const now = lesson?.run?.captions.findLast(({ fromUs }) => fromUs <= scene.nowUs);
    return step?.during ?? (now === undefined ? "" : captionOf(scene, now));
  });
  // Read to those who do not see them come.
  $effect(() => {
    if (closing !== "" || phase === "running") say(closing || caption);
  });

  /** It stays one element, so that it keeps the focus from step to step. */
  const primary = $derived.by((): { label: string; name?: string; act?: LessonAct } => {
    const start = w(step?.ask === undefined || isFigure ? "show" : "run");
    if (lesson === null || phase === "opening" || phase === "running") return { label: start };
    if (phase === "asked") return { label: start, name: "run", act: { kind: "run" } };
    if (!isOver) return { label: w("again"), name: "again", act: { kind: "again" } };
    if (lesson.step + 1 < lesson.steps) return { label: w("next"), name: "next", act: { kind: "next" } };
    if (isFigure) return { label: w("repeat"), name: "again", act: { kind: "open", name: lesson.name } };
    return lesson.number < LESSON_NAMES.length ? { label: w("nextLesson"), name: "next", act: { kind: "next" } } : { label: w("end"), name: "next", act: { kind: "close" } };
  });

  let isPaused = $derived.by(() => (void phase, false));
  function togglePause(): void {
    isPaused = !isPaused;
    if (isPaused) actions.pause();
    else actions.play();
  }
</script>

<div class="box">
  {#if text.isMissing}
    <p class="c-down" role="alert">{t("error.part")}</p>
  {:else if lesson !== null && step !== undefined}
    <section class="lesson" class:figure={isFigure} aria-label={text.titleOf(lesson.name)} data-lesson={lesson.name} data-step={lesson.step} data-phase={lesson.phase} data-truth={lesson.result?.truth}>
      <div class="title">
        {#if !isFigure}<h1>{text.titleOf(lesson.name)}</h1>{/if}
        {#if lesson.steps > 1}<span class="m">{w("step", { step: lesson.step + 1, steps: lesson.steps })}</span>{/if}
      </div>
      <div class="stage">
        {#if phase !== "opening"}<Figures {lesson} />{/if}
        <p class="caption" data-caption>
          <b>{caption}</b>
          {#if phase === "running" && (lesson.run?.captions.length ?? 0) > 0}<span class="m">{clock(scene.nowUs)}</span>{/if}
        </p>
      </div>
      <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
      <div class="text" role="group" aria-label={t("lesson.label")} tabindex="0">
        <div class="asked">
          <p>{step.say}</p>
          {#if step.ask !== undefined && !isFigure}<Question {lesson} ask={step.ask} choices={step.choices ?? []} />{/if}
        </div>
        <div class="came-out">
          {#if isOver}
            {@const truth = lesson.result?.truth ?? 0}
            <p>
              {#if lesson.prediction !== null}<b>{lesson.prediction === truth ? w("right") : w("wrong", { answer: step.choices?.[truth] ?? "" })}</b>{/if}
              {closing}
            </p>
            {#if step.more !== undefined && !isFigure}<p class="m">{step.more}</p>{/if}
          {:else if phase === "unexpected"}
            <p class="c-hint">{w("unexpected")}</p>
          {/if}
        </div>
      </div>
      <div class="buttons">
        <button type="button" class="primary" data-act={primary.name} aria-disabled={primary.act === undefined} onclick={() => primary.act && actions.lesson(primary.act)}>{primary.label}</button>
        {#if phase === "running"}
          <button type="button" class="quiet" data-act="pause" onclick={togglePause}>{t(isPaused ? "time.play" : "time.pause")}</button>
        {:else if isOver && !isFigure}
          <button type="button" class="quiet" data-act="again" onclick={() => actions.lesson({ kind: "again" })}>{w("repeat")}</button>
        {:else if lesson.step > 0 || (lesson.number > 1 && !isFigure)}
          <button type="button" class="quiet" data-act="back" onclick={() => actions.lesson({ kind: "back" })}>{w("back")}</button>
        {/if}
        {#if href !== null}
          <a {href} target="_blank" rel="noopener">{w("full")}</a>
        {:else if !isFigure}
          <button type="button" class="quiet" data-act="explore" onclick={() => actions.lesson({ kind: "explore" })}>{w("explore")}</button>
        {/if}
      </div>
    </section>
  {/if}
</div>

<style>
  .box {
    height: 100%;
    container: lesson / size;
  }
  /* One column: the stage takes what the text leaves, and the buttons stay in sight. */
  .lesson {
    height: 100%;
    margin: 0;
    padding: 8px 14px;
    display: grid;
    grid-template: "title" auto "stage" minmax(min-content, 1fr) "text" minmax(3em, auto) "buttons" auto / minmax(0, 1fr);
    gap: 6px;
    font-size: calc(14px * var(--lesson-scale, 1));
    line-height: 1.45;
  }
  .title,
  .text {
    font-variant-numeric: normal;
  }
  .title {
    grid-area: title;
    display: flex;
    flex-wrap: wrap;
    align-items: baseline;
    gap: 0 0.7em;
  }
  h1 {
    font-size: 1.15em;
    line-height: 1.3;
  }
  .title span {
    font-size: 0.87em;
  }
  b {
    font-weight: 600;
  }
  .stage {
    grid-area: stage;
    display: flex;
    flex-direction: column;
    justify-content: center;
    gap: 0.7em;
    font-size: calc(12px * var(--lesson-scale, 1));
  }
  .caption {
    display: none;
    min-height: 2.9em;
    font-size: 1.15em;
    text-align: center;
  }
  .caption span {
    margin-left: 0.4em;
    white-space: nowrap;
  }
  [data-phase="running"] .caption,
  [data-phase="opening"] .caption {
    display: block;
  }
  .text {
    grid-area: text;
    overflow: hidden auto;
    scrollbar-width: thin;
  }
  .came-out b {
    display: block;
  }
  .came-out p + p {
    margin-top: 0.4em;
  }
  .buttons {
    grid-area: buttons;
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
  @container lesson (width < 600px) {
    .lesson:not([data-phase="asked"], [data-phase="opening"]) .asked {
      display: none;
    }
  }
  @container lesson (width >= 600px) {
    .lesson {
      padding: clamp(8px, 4cqh, 40px) clamp(14px, 2.4cqw, 32px);
      grid-template: "title stage" auto "text stage" minmax(0, auto) "buttons stage" 1fr / clamp(15em, 31%, 27em) minmax(0, 1fr);
      gap: 0.8em clamp(16px, 4cqw, 56px);
      font-size: calc(clamp(14px, min(1.25cqw, 2.7cqh), 18px) * var(--lesson-scale, 1));
    }
    .figure {
      grid-template-columns: clamp(15em, 38%, 27em) minmax(0, 1fr);
    }
    h1 {
      font-size: 1.45em;
    }
    .stage {
      min-height: 0;
      gap: 1em;
      font-size: calc(clamp(12px, min(1.6cqw, 2.6cqh), 18px) * var(--lesson-scale, 1));
    }
    .caption {
      display: block;
      min-height: 1.5em;
    }
    .came-out:has(p) {
      margin-top: 0.9em;
      padding-left: 0.8em;
      border-left: 3px solid var(--owner);
    }
    /* What came out has the room of the question. */
    [data-phase="answered"] .asked :global(fieldset),
    .figure[data-phase="answered"] .asked {
      display: none;
    }
    [data-phase="answered"] .asked {
      color: var(--muted);
    }
  }
</style>
