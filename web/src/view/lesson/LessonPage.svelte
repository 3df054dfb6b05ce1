<!-- The page while a lesson is open: a short header, and the lesson. -->
<script lang="ts">
  import { shown, t } from "../../messages/index.svelte.ts";
  import { LESSON_NAMES, lessonNamed } from "../../model/lesson-names.ts";
  import { useView } from "../context.ts";
  import Logo from "../parts/Logo.svelte";
  import { ui } from "../ui.svelte.ts";
  import Lesson from "./Lesson.svelte";
  import { text, w } from "./text.svelte.ts";

  const { scene, actions } = useView();
  $effect(() => text.load());
  const other = $derived(shown.language === "en" ? ({ language: "ko", name: "한국어" } as const) : ({ language: "en", name: "EN" } as const));

  function optionOf(name: string, index: number): string {
    const title = `${String(index + 1)}. ${text.titleOf(name)}`;
    return scene.lessonsDone.some((done) => done === name) ? w("done", { title }) : title;
  }
</script>

<div class={["page", { lecture: ui.isLecture }]}>
  <header>
    <a class="brand" href={t("nav.essayFile")} aria-label="{t("app.name")} {t("nav.essay")}"><Logo /><b lang="en">{t("app.name")}</b> <span class="wide essay">{t("nav.essay")}</span></a>
    {#if scene.lesson !== null && text.words !== null}
      <!-- The list shows whole titles when it is open, and only the number while it is closed. -->
      <span class="which">
        <span aria-hidden="true">{w("number", { number: scene.lesson.number, count: LESSON_NAMES.length })}</span>
        <svg width="10" height="6" aria-hidden="true"><path d="M1 1l4 4 4-4" fill="none" stroke="currentColor" stroke-width="1.5" /></svg>
        <select aria-label={w("list")} value={scene.lesson.name} onchange={(event) => actions.lesson({ kind: "open", name: lessonNamed(event.currentTarget.value) })}>
          {#each LESSON_NAMES as name, index (name)}<option value={name}>{optionOf(name, index)}</option>{/each}
        </select>
      </span>
      <span class="grow"></span>
      <button type="button" class="wide" onclick={() => actions.setMode("live")}>{w("live")}</button>
      <button type="button" lang={other.language} onclick={() => ui.setLanguage(other.language)}>{other.name}</button>
      <button type="button" aria-label={t("nav.theme")} onclick={() => ui.toggleTheme()}>
        <svg width="18" height="18" viewBox="-9 -9 18 18" aria-hidden="true"><circle r="6.6" fill="none" stroke="currentColor" stroke-width="1.4" /><path d="M0-6.6A6.6 6.6 0 0 1 0 6.6Z" fill="currentColor" /></svg>
      </button>
      <button type="button" aria-label={w("close")} title={w("close")} aria-keyshortcuts="Escape" onclick={() => actions.lesson({ kind: "close" })}>
        <svg width="14" height="14" aria-hidden="true"><path d="M1 1l12 12M13 1L1 13" stroke="currentColor" stroke-width="1.6" /></svg>
      </button>
    {/if}
  </header>
  <main><Lesson /></main>
</div>

<style>
  .page {
    height: 100dvh;
    display: grid;
    grid-template: 44px minmax(0, 1fr) / minmax(0, 1fr);
  }
  .lecture {
    --lesson-scale: 1.35;
  }
  header {
    display: flex;
    align-items: center;
    padding: 0 4px 0 clamp(14px, 2.4vw, 32px);
    border-bottom: 1px solid var(--hair);
    white-space: nowrap;
  }
  .brand,
  .which,
  button {
    display: flex;
    align-items: center;
    gap: 8px;
    height: 42px;
  }
  .brand {
    margin-right: clamp(12px, 2vw, 28px);
    font-size: 15px;
    color: inherit;
    text-decoration: none;
  }
  b {
    font-weight: 600;
  }
  .essay {
    font-size: 13px;
    color: var(--muted);
    text-decoration: underline;
    text-underline-offset: 4px;
  }
  button {
    min-width: 40px;
    padding: 0 8px;
    justify-content: center;
    color: var(--muted);
    outline-offset: -2px;
  }
  .which {
    position: relative;
  }
  .which:has(:focus-visible) {
    outline: 2px solid var(--ink);
    outline-offset: -2px;
  }
  select {
    position: absolute;
    inset: 0;
    width: 100%;
    opacity: 0;
    cursor: pointer;
  }
  @media (max-width: 639px) {
    .wide {
      display: none;
    }
  }
  @media (max-width: 359px) {
    b {
      display: none;
    }
  }
</style>
