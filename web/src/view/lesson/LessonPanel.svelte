<!-- A lesson: which one, what is asked, what came out. Beside each other in the dock, under each other in a sheet. -->
<script lang="ts">
  import { list, number, shown, t } from "../../messages/index.svelte.ts";
  import { fill } from "../../messages/holes.ts";
  import { lessonWords, type LessonWords } from "../../messages/lessons/words.ts";
  import { LESSON_NAMES, lessonNamed } from "../../model/lesson-names.ts";
  import type { LessonResult, LessonScene } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { namesIn } from "../names.ts";
  import HashTree from "../node/HashTree.svelte";
  import Icon from "../parts/Icon.svelte";

  let { lesson, isStacked = false }: { lesson: LessonScene; isStacked?: boolean } = $props();
  const { scene, actions, say } = useView();
  let words = $state.raw<LessonWords | null>(null);
  let isMissing = $state(false);
  $effect(() => {
    const { language } = shown;
    lessonWords(language).then(
      (found) => {
        if (language === shown.language) [words, isMissing] = [found, false];
      },
      () => (isMissing = true),
    );
  });

  const own = $derived(words?.lessons[lesson.name]);
  const step = $derived(own?.steps[lesson.step]);
  const isRunning = $derived(lesson.phase === "running" || lesson.phase === "opening");
  const isLastStep = $derived(lesson.step + 1 === lesson.steps);
  const isLast = $derived(isLastStep && lesson.number === LESSON_NAMES.length);
  const isOver = $derived(lesson.phase === "answered");
  /** The reader has seen the result and now plays with the cluster. */
  const isTrying = $derived(lesson.phase === "playing" && lesson.result !== null);
  /** In a sheet there is room for all choices, or for what came out. */
  const isChoiceShown = (index: number): boolean => !isStacked || lesson.phase === "asked" || lesson.phase === "opening" || index === lesson.prediction || (isOver && index === lesson.result?.truth);
  let buttons = $state<HTMLElement>();
  $effect(() => {
    if (isOver && isStacked) buttons?.scrollIntoView({ block: "nearest" });
  });
  const isRight = $derived(lesson.prediction !== null && lesson.prediction === lesson.result?.truth);
  const closing = $derived(step === undefined || lesson.result === null ? "" : filled(step.close, lesson.result.facts));
  // Read to those who do not see it come.
  $effect(() => {
    if (isOver && closing !== "") say(closing);
  });

  function filled(text: string, facts: LessonResult["facts"]): string {
    return fill(text, (name) => {
      const fact = facts[name];
      return typeof fact === "object" ? list(namesIn(scene, fact.nodes)) : typeof fact === "number" ? number(fact) : fact;
    });
  }

  const frame = (name: keyof LessonWords["frame"], holes: Readonly<Record<string, string | number>> = {}): string =>
    fill(words?.frame[name] ?? "", (hole) => (holes[hole] === undefined ? undefined : String(holes[hole])));
  const titleOf = (name: string, index: number): string => {
    const title = `${String(index + 1)}. ${words?.lessons[name]?.title ?? ""}`;
    return scene.lessonsDone.some((done) => done === name) ? frame("done", { title }) : title;
  };

  function open(name: string): void {
    actions.lesson({ kind: "open", name: lessonNamed(name) });
  }
</script>

<section class="lesson" class:stacked={isStacked} aria-label={t("lesson.label")} data-lesson={lesson.name} data-step={lesson.step} data-phase={lesson.phase} data-truth={lesson.result?.truth}>
  {#if isMissing}
    <p class="c-down" role="alert">{t("error.part")}</p>
  {:else if words !== null && own !== undefined && step !== undefined}
    <div class="which">
      <div class="m t12">{frame("number", { number: lesson.number, count: LESSON_NAMES.length })}{lesson.steps > 1 ? `, ${frame("step", { step: lesson.step + 1, steps: lesson.steps }).toLocaleLowerCase()}` : ""}</div>
      <h1 class="b">{own.title}</h1>
      <div class="ways">
        <select class="m t12" aria-label={frame("list")} value={lesson.name} onchange={(event) => open(event.currentTarget.value)}>
          {#each LESSON_NAMES as name, index (name)}<option value={name}>{titleOf(name, index)}</option>{/each}
        </select>
        <button type="button" class="ul t12" onclick={() => actions.lesson({ kind: "close" })}>{frame("close")}</button>
      </div>
    </div>
    <div class="asked">
      <!-- In a sheet there is room for the question or for what came out. -->
      {#if !isStacked || lesson.phase === "asked" || lesson.phase === "opening"}<p>{step.say}</p>{/if}
      {#if step.ask !== undefined}
        <fieldset disabled={lesson.phase !== "asked"}>
          <legend class="b">{step.ask}</legend>
          {#each step.choices ?? [] as choice, index (choice)}
            {#if isChoiceShown(index)}<label class:came={isOver && lesson.result?.truth === index}><input type="radio" name="prediction" checked={lesson.prediction === index} onchange={() => actions.lesson({ kind: "predict", choice: index })} />{choice}</label>{/if}
          {/each}
        </fieldset>
      {/if}
    </div>
    <div class="came-out">
      <!-- In a sheet the node is under another tab. -->
      {#if isStacked && lesson.name === "repair" && lesson.phase !== "asked" && scene.nodePicture?.tree && scene.selectedNode !== null}<HashTree tree={scene.nodePicture.tree} node={scene.selectedNode} />{/if}
      {#if isOver}
        <p>
          {#if lesson.prediction !== null}<b class="b">{isRight ? frame("right") : frame("wrong", { said: step.choices?.[lesson.prediction] ?? "" })}</b>{/if}
          {#if isRight || lesson.prediction === null}<span class="tick"><Icon name="check" role="owner" size={14} /></span>{/if}
          {closing}
        </p>
        {#if step.more !== undefined}<p class="m">{step.more}</p>{/if}
      {:else if lesson.phase === "unexpected"}
        <p class="c-hint">{frame("unexpected")}</p>
      {:else if lesson.phase === "playing"}
        <p>{frame("playing")}</p>
        {#if isTrying && step.more !== undefined}<p class="m">{step.more}</p>{/if}
      {:else if lesson.phase === "asked" && step.ask !== undefined && !isStacked}
        <p class="m">{frame("predict")}</p>
      {:else if isRunning}
        <p class="m">{frame(lesson.phase === "opening" ? "opening" : "running")}</p>
      {/if}
      <div class="buttons" bind:this={buttons}>
        {#if lesson.phase === "asked"}
          <button type="button" class="primary" data-act="run" onclick={() => actions.lesson({ kind: "run" })}>{frame(step.ask === undefined ? "show" : "run")}</button>
        {:else if isRunning}
          <!-- It keeps its place, so that a double click does not hit "Back". -->
          <button type="button" class="primary" disabled>{frame(step.ask === undefined ? "show" : "run")}</button>
        {/if}
        {#if isOver || (isTrying && isLastStep)}
          <button type="button" class="primary" data-act="next" onclick={() => actions.lesson({ kind: isLast ? "close" : "next" })}>{frame(isLast ? "end" : isLastStep ? "nextLesson" : "next")}</button>
        {/if}
        {#if lesson.phase === "playing" || lesson.phase === "unexpected" || isOver}
          <button type="button" class={lesson.phase === "playing" && !(isTrying && isLastStep) ? "primary" : "ul"} data-act="again" onclick={() => actions.lesson({ kind: "again" })}>{frame(isOver ? "repeat" : "again")}</button>
        {/if}
        {#if lesson.step > 0 || lesson.number > 1}
          <button type="button" class="ul" data-act="back" onclick={() => actions.lesson({ kind: "back" })}>{frame("back")}</button>
        {/if}
      </div>
    </div>
  {/if}
</section>

<style>
  .lesson {
    height: 100%;
    display: grid;
    grid-template-columns: var(--lesson-left, 280px) minmax(0, 1.25fr) minmax(0, 1fr);
    gap: 0 28px;
    margin: 0;
    font-size: var(--lesson-size, 14px);
    line-height: 1.43;
  }
  .lesson > div {
    min-height: 0;
    overflow: hidden auto;
    scrollbar-width: thin;
  }
  .stacked {
    height: auto;
    display: flex;
    flex-direction: column;
    gap: 12px;
  }
  .stacked > div {
    overflow: visible;
  }
  h1 {
    font-size: 1.2em;
    line-height: 1.4;
  }
  .ways {
    display: flex;
    flex-wrap: wrap;
    gap: 4px 14px;
    align-items: center;
    margin-top: 4px;
  }
  select {
    max-width: 150px;
    min-height: 24px;
    border-bottom: 1px solid var(--edge);
  }
  fieldset {
    border: 0;
    padding: 0;
    margin: 6px 0 0;
    display: flex;
    flex-wrap: wrap;
    gap: 2px 18px;
  }
  legend {
    padding: 0;
    float: left;
    margin-right: 8px;
    width: 100%;
  }
  label {
    display: inline-flex;
    align-items: center;
    gap: 7px;
    min-height: 24px;
    cursor: pointer;
  }
  .tick {
    display: inline-block;
    vertical-align: -1px;
  }
  .primary:disabled {
    opacity: 0.4;
  }
  .came {
    font-weight: 600;
    text-decoration: underline var(--owner) 2px;
    text-underline-offset: 4px;
  }
  input {
    accent-color: var(--owner);
    margin: 0;
    width: 16px;
    height: 16px;
  }
  .came-out {
    display: flex;
    flex-direction: column;
    gap: 4px;
  }
  .buttons {
    display: flex;
    flex-wrap: wrap;
    gap: 6px 16px;
    align-items: center;
    margin-top: auto;
    padding: 2px;
  }
  .stacked .buttons {
    margin-top: 4px;
  }
  .stacked label,
  .stacked select,
  .stacked .buttons :global(button) {
    min-height: 44px;
  }
  .stacked fieldset {
    flex-direction: column;
  }
</style>
