<!-- One step of a lesson: its text, its figures with a caption, and one prominent button. It fills the box that it is put in. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { t } from "../../messages/index.svelte.ts";
  import { provideView, useView } from "../context.ts";
  import { clock } from "../names.ts";
  import Buttons from "./Buttons.svelte";
  import Figures from "./Figures.svelte";
  import PokeBar from "./PokeBar.svelte";
  import Sliders from "./Sliders.svelte";
  import { steady } from "./steady.ts";
  import StepText from "./StepText.svelte";
  import { captionOf, text, w } from "./text.svelte.ts";

  let { isFigure = false, href = null }: {
    /** In another text it has no title and no question, and stays in its lesson. */
    isFigure?: boolean;
    /** Of the full lesson, for a figure that links to it. */
    href?: string | null;
  } = $props();
  const view = useView();
  const { say } = view;
  const scene = steady(view.scene);
  provideView({ ...view, scene });
  /** In the essay a figure is one step without words: the text around it has them. */
  const isBare = $derived(isFigure && href === null);
  const lesson = $derived(scene.lesson);
  const step = $derived(lesson === null ? undefined : text.stepOf(lesson));
  const phase = $derived(lesson?.phase);
  let stageHeight = $state(0);
  let boxWidth = $state(0);
  /** On a phone the text below changes its length at a poke. The figure keeps its size, so that no node moves away under the finger. */
  const held = $derived(phase === "poked" ? untrack(() => ({ stageHeight, boxWidth })) : null);
  const heldHeight = $derived(held?.boxWidth === boxWidth ? `${String(held.stageHeight)}px` : undefined);
  const caption = $derived.by(() => {
    if (phase !== "running") return phase === "opening" ? w("opening") : "";
    const now = lesson?.run?.captions.findLast(({ fromUs }) => fromUs <= scene.nowUs);
    return step?.during ?? (now === undefined ? "" : captionOf(scene, now));
  });
  // Read to those who do not see them come.
  $effect(() => {
    if (phase === "running") say(caption);
  });
</script>

<div class="box" bind:offsetWidth={boxWidth}>
  {#if text.isMissing}
    <p class="c-down" role="alert">{t("error.part")}</p>
  {:else if lesson !== null && step !== undefined}
    <section class={["lesson", { figure: isFigure, bare: isBare, held: heldHeight !== undefined }]} aria-label={text.titleOf(lesson.name)} data-lesson={lesson.name} data-step={lesson.step} data-phase={lesson.phase} data-truth={lesson.result?.truth}>
      <div class="title">
        {#if !isFigure}<h1>{text.titleOf(lesson.name)}</h1>{/if}
        {#if lesson.steps > 1 && !isBare}<span class="m">{w("step", { step: lesson.step + 1, steps: lesson.steps })}</span>{/if}
      </div>
      <div class="stage" bind:clientHeight={stageHeight} style:--held-height={heldHeight}>
        {#if phase !== "opening"}<Figures {lesson} />{/if}
        {#if lesson.sliders.length > 0 && (lesson.result !== null || lesson.isAdjusted)}<Sliders sliders={lesson.sliders} />{/if}
        <p class="caption" data-caption>
          <b>{caption}</b>
          {#if phase === "running" && (lesson.run?.captions.length ?? 0) > 0}<span class="m">{clock(scene.nowUs)}</span>{/if}
        </p>
      </div>
      <div class="pokes">{#if phase !== "opening"}<PokeBar {lesson} />{/if}</div>
      <StepText {lesson} {step} {isFigure} {isBare} />
      <Buttons {lesson} {isFigure} {isBare} {href} hasQuestion={step.ask !== undefined} />
    </section>
  {/if}
</div>

<style>
  .box {
    height: 100%;
    overflow: hidden auto;
    scrollbar-width: thin;
    container: lesson / size;
  }
  /* One column: the stage takes what the text leaves, and the buttons stay in sight. */
  .lesson {
    min-height: 100%;
    margin: 0;
    padding: 8px 14px;
    display: grid;
    grid-template: "title" auto "stage" minmax(min-content, 1fr) "pokes" auto "text" auto "buttons" auto / minmax(0, 1fr);
    gap: 6px;
    font-size: calc(14px * var(--lesson-scale, 1));
    line-height: 1.45;
  }
  .title {
    font-variant-numeric: normal;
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
  .pokes {
    grid-area: pokes;
    align-self: center;
  }
  @container lesson (width < 600px) {
    .lesson.held {
      grid-template-rows: auto auto auto 1fr auto;
    }
    .stage {
      min-height: var(--held-height, auto);
    }
  }
  /* On a small phone the question needs that room. */
  @container lesson (width < 600px) and (height < 680px) {
    [data-phase="asked"] .pokes {
      display: none;
    }
  }
  @container lesson (width >= 600px) {
    .lesson {
      padding: clamp(8px, 4cqh, 40px) clamp(14px, 2.4cqw, 32px);
      grid-template: "title stage" auto "text stage" auto "buttons stage" 1fr "buttons pokes" auto / clamp(15em, 31%, 27em) minmax(0, 1fr);
      gap: 0.8em clamp(16px, 4cqw, 56px);
      font-size: calc(clamp(14px, min(1.25cqw, 2.7cqh), 18px) * var(--lesson-scale, 1));
    }
    .figure {
      grid-template-columns: clamp(15em, 35%, 27em) minmax(0, 1fr);
    }
    .bare {
      grid-template: "stage stage" 1fr "text text" auto "buttons pokes" auto / auto minmax(0, 1fr);
      row-gap: 4px;
    }
    .bare .title {
      display: none;
    }
    h1 {
      font-size: 1.45em;
    }
    .stage {
      gap: 0.6em;
      font-size: calc(clamp(12px, min(1.6cqw, 2.6cqh), 18px) * var(--lesson-scale, 1));
    }
    .bare .stage {
      font-size: 14px;
    }
    .caption {
      display: block;
      min-height: 1.5em;
    }
  }
</style>
