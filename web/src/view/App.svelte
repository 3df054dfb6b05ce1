<!-- The page: a frame by width, the views in it, keys and announcements around it. -->
<script lang="ts">
  import { shown, t } from "../messages/index.svelte.ts";
  import type { Language } from "../messages/index.svelte.ts";
  import type { News } from "../model/news.ts";
  import type { Actions, Scene } from "../model/scene.ts";
  import { Announcer } from "./announcer.svelte.ts";
  import { provideView } from "./context.ts";
  import Desktop from "./Desktop.svelte";
  import { hearSample, SAMPLE } from "./geometry/measured.svelte.ts";
  import { onKey } from "./keyboard.ts";
  import { isInLesson } from "./lesson/shown.ts";
  import { sentenceOf } from "./news.ts";
  import { remembering } from "./remember.ts";
  import { ui } from "./ui.svelte.ts";
  import PartMissing from "./parts/PartMissing.svelte";

  let { scene, actions, language = null, onNews }: {
    scene: Scene;
    actions: Actions;
    /** That a link asks for. */
    language?: Language | null;
    /** Hears what is worth a sentence; returns what ends it. */
    onNews?: (listener: (news: News) => void) => () => void;
  } = $props();
  const announcer = new Announcer();
  // The scene and the actions of one page never change places, only what is in them.
  // svelte-ignore state_referenced_locally
  const view = { scene: remembering(scene), actions, say: announcer.say };
  provideView(view);

  let sample = $state(0);
  $effect(() => hearSample(sample));
  $effect(() => ui.start(language));
  $effect(() => {
    document.documentElement.dataset["theme"] = ui.theme;
  });
  $effect(() => {
    document.documentElement.lang = shown.language;
    document.title = t("page.title");
  });

  // Where a lesson is under a tab, it is that tab which is opened with it.
  const lessonName = $derived(scene.lesson?.name ?? null);
  $effect(() => {
    if (lessonName !== null) ui.tab = "lesson";
  });

  // What happens by itself is said too, for who does not see it.
  $effect(() => onNews?.((news) => announcer.say(sentenceOf(scene, news))));
</script>

<svelte:window onkeydown={(event) => onKey(view, event)} />

<!-- Parts that most visits never open come when they are opened. -->
{#if isInLesson(scene)}{#await import("./lesson/LessonPage.svelte") then { default: LessonPage }}<LessonPage />{:catch}<PartMissing />{/await}
{:else if ui.isPhone}{#await import("./phone/Phone.svelte") then { default: Phone }}<Phone />{:catch}<PartMissing />{/await}{:else}<Desktop />{/if}
{#if ui.areWordsMissing}<PartMissing />{/if}
{#if ui.isHelpOpen}{#await import("./Help.svelte") then { default: Help }}<Help />{:catch}<PartMissing />{/await}{/if}
<div class="measured sample" aria-hidden="true" bind:clientWidth={sample}>{SAMPLE}</div>
<div class="hidden-text said" role="status" aria-live="polite">{announcer.sentence}</div>

<style>
  /* At its place in the flow it would make the document a pixel taller than the window. */
  .said {
    top: 0;
    left: 0;
  }
</style>
