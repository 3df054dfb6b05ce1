<script lang="ts">
  import { languages, shown, t } from "../messages/index.svelte.ts";
  import { useView } from "./context.ts";
  import Logo from "./parts/Logo.svelte";
  import { ui } from "./ui.svelte.ts";

  const { scene, actions } = useView();
  const live = $derived(scene.mode === "live" ? scene.live : null);
  const names = { en: "EN", ko: "한국어" } as const;
</script>

<header class="top">
  <a class="brand" href={t("nav.essayFile")} title={t("nav.essay")}><Logo /><b lang="en">{t("app.name")}</b></a>
  <nav class="tabs" aria-label={t("nav.views")}>
    {#if live}<a href="//{live.address}/overview.html">{t("nav.overview")}</a><a href="//{live.address}/overview.html#load">{t("nav.load")}</a><a href="//{live.address}/overview.html#keys">{t("nav.keys")}</a><a href="//{live.address}/overview.html#console">{t("nav.console")}</a>{/if}
    <button type="button" class={{ on: scene.view === "cluster" }} aria-current={scene.view === "cluster" ? "page" : undefined} onclick={() => actions.setView("cluster")}>{t("nav.cluster")}</button>
    <button type="button" class={{ on: scene.view === "request" }} aria-current={scene.view === "request" ? "page" : undefined} aria-keyshortcuts="R" onclick={() => actions.setView("request")}>{t("nav.request")}</button>
    {#if scene.mode === "simulated"}<button type="button" class={{ on: ui.tab === "console" }} aria-pressed={ui.tab === "console"} aria-keyshortcuts="K" onclick={() => ui.toggleConsole()}>{t("nav.console")}</button>{/if}
    <button type="button" class={{ on: scene.lesson !== null }} aria-pressed={scene.lesson !== null} data-lessons onclick={() => actions.lesson(scene.lesson === null ? { kind: "open", name: null } : { kind: "close" })}>{t("nav.lessons")}</button>
    {#if scene.mode === "simulated"}<button type="button" class={{ on: scene.twin !== null }} aria-pressed={scene.twin !== null} data-compare onclick={() => actions.compare(scene.twin === null)}>{t("nav.compare")}</button>{/if}
  </nav>
  <span class="grow"></span>
  <div class="pair" role="group" aria-label={t("nav.mode")}>
    <button type="button" class={{ on: scene.mode === "simulated" }} aria-pressed={scene.mode === "simulated"} onclick={() => actions.setMode("simulated")}>{t("nav.simulated")}</button>
    <button type="button" class={{ on: scene.mode === "live" }} aria-pressed={scene.mode === "live"} onclick={() => actions.setMode("live")}>{t("nav.live")}</button>
  </div>
  <span class="sep"></span>
  <div class="pair" role="group" aria-label={t("nav.language")}>
    {#each languages as language (language)}
      <button type="button" lang={language} class={{ on: shown.language === language }} aria-pressed={shown.language === language} onclick={() => ui.setLanguage(language)}>{names[language]}</button>
    {/each}
  </div>
  <span class="sep"></span>
  <button type="button" class="square" aria-label={t("nav.theme")} onclick={() => ui.toggleTheme()}>
    <svg width="18" height="18" viewBox="-9 -9 18 18" aria-hidden="true"><circle r="6.6" fill="none" stroke="var(--muted)" stroke-width="1.4" /><path d="M0-6.6A6.6 6.6 0 0 1 0 6.6Z" fill="var(--muted)" /></svg>
  </button>
  <button type="button" class="square m b t15" aria-label={t("nav.help")} aria-keyshortcuts="?" aria-expanded={ui.isHelpOpen} onclick={() => (ui.isHelpOpen = !ui.isHelpOpen)}>?</button>
</header>

<style>
  .top {
    grid-column: 1 / -1;
    display: flex;
    align-items: center;
    border-bottom: 1px solid var(--hair);
    padding: 0 24px;
    white-space: nowrap;
    min-width: 0;
  }
  .brand {
    display: flex;
    align-items: center;
    gap: 10px;
    width: calc(var(--left) - 24px);
    flex: none;
    min-height: 24px;
    color: inherit;
    text-decoration: none;
  }
  .brand b {
    font-size: 15px;
    font-weight: 600;
  }
  .tabs {
    display: flex;
    gap: 20px;
    height: 48px;
    align-items: stretch;
    padding-left: 24px;
  }
  @media (max-width: 1000px) {
    .tabs {
      gap: 14px;
    }
  }
  .tabs a {
    display: flex;
    align-items: center;
    text-decoration: none;
  }
  .tabs a,
  .tabs button {
    min-width: 24px;
    color: var(--muted);
    border-bottom: 2px solid transparent;
    border-top: 2px solid transparent;
  }
  .tabs .on {
    color: var(--ink);
    border-bottom-color: var(--ink);
    font-weight: 600;
  }
  .pair {
    display: flex;
    gap: 14px;
    color: var(--muted);
  }
  .pair button {
    min-height: 24px;
    min-width: 24px;
  }
  .pair .on {
    color: var(--ink);
    font-weight: 600;
  }
  .sep {
    width: 1px;
    height: 20px;
    background: var(--hair);
    margin: 0 20px;
    flex: none;
  }
  .square {
    width: 26px;
    height: 26px;
    display: flex;
    align-items: center;
    justify-content: center;
    flex: none;
  }
  .square + .square {
    margin-left: 4px;
    margin-right: -6px;
  }
</style>
