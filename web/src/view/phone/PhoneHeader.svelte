<script lang="ts">
  import { languages, shown } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { healthLook } from "../live/health.ts";
  import { brokenPromise } from "../names.ts";
  import Icon from "../parts/Icon.svelte";
  import Logo from "../parts/Logo.svelte";
  import { ui } from "../ui.svelte.ts";

  const { scene, actions } = useView();
  let { isOpen = $bindable(false) }: { isOpen?: boolean } = $props();
  let button = $state<HTMLButtonElement>();
  const names = { en: "EN", ko: "한국어" } as const;
  const violation = $derived(scene.verdict?.violations[0] ?? null);
  const nodes = $derived(scene.picture?.nodes ?? []);
  const health = $derived(healthLook(scene));

  function close(): void {
    isOpen = false;
    button?.focus();
  }

  /** Something else is looked at from then on. */
  function choose(act: () => void): void {
    close();
    act();
  }

  function press(event: KeyboardEvent): void {
    if (isOpen && event.key === "Escape") {
      event.preventDefault();
      close();
    }
  }
</script>

<!-- Wherever focus is: the page's own keys hear of it later. -->
<svelte:document onkeydown={press} />

<header>
  <Logo /><b class="t15" lang="en">{t("app.name")}</b>
  <span class="grow"></span>
  {#if scene.mode === "live" && nodes.length > 0}
    <span class="chk t12 c-{health.role}" data-health={health.health}><Icon name={health.icon} role={health.role} size={14} />{health.word}</span>
    {#if scene.live?.status === "attached"}<span class="t12 m members">{health.members}</span>{/if}
  {:else if violation}
    <span class="chk t12 c-down"><Icon name="down" role="down" size={14} />{brokenPromise(violation.checker)}</span>
  {:else if scene.mode === "simulated" && scene.verdict}
    <span class="chk t12"><Icon name="check" role="ink" size={14} />{t("verdict.good")}</span>
  {/if}
  {#if isOpen}<div class="outside" role="presentation" onclick={close}></div>{/if}
  <button type="button" class="menu" bind:this={button} aria-label={t("nav.menu")} aria-expanded={isOpen} onclick={() => (isOpen = !isOpen)}>
    <svg width="44" height="44" viewBox="-22 -22 44 44" aria-hidden="true"><path d="M-7-5H7M-7 0H7M-7 5H7" stroke="var(--ink)" stroke-width="1.6" /></svg>
  </button>
  {#if isOpen}
    <nav class="list" aria-label={t("nav.menu")}>
      <div role="group" aria-label={t("nav.mode")}>
        <button type="button" class={{ on: scene.mode === "simulated" }} aria-pressed={scene.mode === "simulated"} onclick={() => choose(() => actions.setMode("simulated"))}>{t("nav.simulated")}</button>
        <button type="button" class={{ on: scene.mode === "live" }} aria-pressed={scene.mode === "live"} onclick={() => choose(() => actions.setMode("live"))}>{t("nav.live")}</button>
      </div>
      <div role="group" aria-label={t("nav.language")}>
        {#each languages as language (language)}
          <button type="button" lang={language} class={{ on: shown.language === language }} aria-pressed={shown.language === language} onclick={() => ui.setLanguage(language)}>{names[language]}</button>
        {/each}
      </div>
      <div>
        {#if scene.mode === "simulated"}<button type="button" aria-pressed={scene.isSlowMotion} onclick={() => actions.setSlowMotion(!scene.isSlowMotion)}>{t("time.slowMotion")}</button>{/if}
        <button type="button" onclick={() => ui.toggleTheme()}>{t("nav.theme")}</button>
        <button type="button" aria-pressed={ui.isTable} onclick={() => choose(() => (ui.isTable = !ui.isTable))}>{t(ui.isTable ? "stage.asRing" : "stage.asTable")}</button>
        <button type="button" onclick={() => choose(() => (ui.isHelpOpen = !ui.isHelpOpen))}>{t("nav.help")}</button>
        {#if scene.mode === "live" && scene.live}<a href="//{scene.live.address}/overview.html">{t("nav.overview")}</a><a href="//{scene.live.address}/overview.html#console">{t("nav.console")}</a>{/if}
        <a href={t("nav.essayFile")}>{t("nav.essay")}</a>
      </div>
    </nav>
  {/if}
</header>

<style>
  header {
    display: flex;
    align-items: center;
    padding: 0 16px;
    gap: 10px;
    border-bottom: 1px solid var(--hair);
    position: relative;
    white-space: nowrap;
    min-width: 0;
  }
  .members {
    overflow: hidden;
    text-overflow: ellipsis;
  }
  .menu {
    flex: none;
    margin-right: -14px;
    position: relative;
    z-index: 6;
  }
  /* Above the sheet, under the menu: a tap there closes it. */
  .outside {
    position: fixed;
    inset: 0;
    z-index: 5;
  }
  .list {
    position: absolute;
    right: 0;
    top: 47px;
    z-index: 6;
    background: var(--raised);
    border: 1px solid var(--rule);
    border-right: 0;
    padding: 8px 16px;
  }
  .list div {
    display: flex;
    gap: 20px;
    color: var(--muted);
  }
  .list div:last-child {
    flex-direction: column;
    gap: 0;
    color: var(--ink);
    border-top: 1px solid var(--hair);
  }
  .list button {
    min-height: 44px;
    min-width: 44px;
  }
  a {
    line-height: 44px;
    color: inherit;
  }
  .on {
    color: var(--ink);
    font-weight: 600;
  }
</style>
