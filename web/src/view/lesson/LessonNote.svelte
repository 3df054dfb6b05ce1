<!-- A lesson while the reader has all controls: what to try, and the ways back. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { LESSON_NAMES } from "../../model/lesson-names.ts";
  import type { LessonScene } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { text, w } from "./text.svelte.ts";

  let { lesson }: { lesson: LessonScene } = $props();
  const { actions } = useView();
  $effect(() => text.load());
  const more = $derived(lesson.result === null ? undefined : text.stepOf(lesson)?.more);
  const hasNext = $derived(lesson.result !== null && lesson.step + 1 === lesson.steps && lesson.number < LESSON_NAMES.length);
</script>

<section class="lesson" aria-label={t("lesson.label")} data-lesson={lesson.name} data-step={lesson.step} data-phase={lesson.phase}>
  {#if text.isMissing}
    <p class="c-down" role="alert">{t("error.part")}</p>
  {:else if text.words !== null}
    <h1 class="t15">{text.titleOf(lesson.name)}</h1>
    <p>{more ?? w("playing")}</p>
    <div class="buttons">
      <button type="button" class="primary" data-act="again" onclick={() => actions.lesson({ kind: "again" })}>{w("again")}</button>
      {#if hasNext}<button type="button" class="ul" data-act="next" onclick={() => actions.lesson({ kind: "next" })}>{w("nextLesson")}</button>{/if}
      <button type="button" class="ul" onclick={() => actions.lesson({ kind: "close" })}>{w("close")}</button>
    </div>
  {/if}
</section>

<style>
  .lesson {
    margin: 0;
  }
  .buttons {
    display: flex;
    flex-wrap: wrap;
    gap: 4px 16px;
    margin-top: 6px;
  }
</style>
