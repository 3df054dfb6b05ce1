<!-- The words of a step: its scene, its question, and what came out. After a poke, the answers to the reader's own requests. -->
<script lang="ts">
  import { t } from "../../messages/figures.ts";
  import type { StepWords } from "../../messages/lessons/words.ts";
  import type { LessonScene } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { brokenPromise } from "../names.ts";
  import Requests from "./figures/Requests.svelte";
  import { hasPart } from "./parts.ts";
  import Question from "./Question.svelte";
  import { closingOf, w } from "./text.svelte.ts";

  let { lesson, step, isFigure, isBare }: { lesson: LessonScene; step: StepWords; isFigure: boolean; isBare: boolean } = $props();
  const { scene, say } = useView();
  const SENT_COUNT_MAX = 3;
  const { phase, result, prediction, pokedUs } = $derived(lesson);
  const isAsking = $derived(phase === "asked" || phase === "opening");
  const close = $derived(lesson.isAdjusted ? (step.adjusted?.[result?.truth ?? 0] ?? "") : step.close);
  const closing = $derived(phase === "answered" && result !== null ? closingOf(scene, close, result) : "");
  const answer = $derived(step.choices?.[result?.truth ?? 0] ?? "");
  const sent = $derived(scene.requests.filter(({ startedUs }) => startedUs >= (pokedUs ?? Infinity)).slice(-SENT_COUNT_MAX));
  const violation = $derived(scene.verdict?.violations[0]);

  // A figure that loads while the reader scrolls by stays silent.
  let wasRun = false;
  $effect(() => {
    wasRun ||= phase === "running" || lesson.isAdjusted;
    if (wasRun && closing !== "") say(closing);
  });
</script>

<div class="text" role="group" aria-label={t("lesson.label")}>
  {#if phase === "poked"}
    {#if !isBare && !lesson.isAdjusted}<p class="m optional">{step.say}</p>{/if}
    <div class="came-out poked" aria-live="polite">
      {#if hasPart(lesson, "queue")}<p>{w("queuePoked")}</p>
      {:else if sent.length > 0}<Requests requests={sent} />{:else}<p>{t("poke.changed")}</p>{/if}
      {#if violation !== undefined}<p class="b c-down">{brokenPromise(violation.checker)}</p>{/if}
    </div>
  {:else if !isBare}
    {#if !lesson.isAdjusted}<p class={{ m: closing !== "", optional: !isAsking && !isFigure }}>{step.say}</p>{/if}
    {#if step.ask !== undefined && isAsking && !isFigure}
      <Question {lesson} ask={step.ask} choices={step.choices ?? []} />
    {:else if step.ask !== undefined && !lesson.isAdjusted}
      <p class="ask b" data-question>{step.ask}</p>
    {/if}
    {#if closing !== ""}
      <div class="came-out">
        <p>
          {#if prediction !== null}<b class="b">{prediction === result?.truth ? w("right") : w("wrong", { answer })}</b>{/if}
          {closing}
        </p>
        {#if step.more !== undefined && !isFigure}<p class="m">{step.more}</p>{/if}
      </div>
    {:else if phase === "unexpected"}
      <div class="came-out"><p class="c-hint">{w("unexpected")}</p></div>
    {/if}
  {/if}
</div>

<style>
  .text {
    grid-area: text;
    font-variant-numeric: normal;
  }
  .came-out p + p {
    margin-top: 0.4em;
  }
  @container lesson (width < 600px) {
    .optional {
      display: none;
    }
  }
  @container lesson (width >= 600px) {
    .ask,
    .came-out {
      margin-top: 0.6em;
    }
    .came-out {
      padding-left: 0.8em;
      border-left: 3px solid var(--owner);
    }
    .poked {
      border-color: var(--flight);
    }
    b {
      display: block;
    }
  }
</style>
