<!-- The frame of the Overview, the Load view, the Keys view and the console. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import { languages, shown } from "../../messages/index.svelte.ts";
  import type { Keys } from "../../model/overview/keys.svelte.ts";
  import type { Load } from "../../model/overview/load.svelte.ts";
  import type { Overview } from "../../model/overview/overview.svelte.ts";
  import Logo from "../parts/Logo.svelte";
  import { ui } from "../ui.svelte.ts";
  import KeysView from "./KeysView.svelte";
  import LoadView from "./LoadView.svelte";
  import OverviewView from "./OverviewView.svelte";

  let { overview, load, keys }: { overview: Overview; load: Load; keys: Keys } = $props();
  const names = { en: "EN", ko: "한국어" } as const;
  const asked = languages.find((one) => one === new URLSearchParams(location.search).get("lang")) ?? null;
  const port = location.port || (location.protocol === "https:" ? "443" : "80");
  let hash = $state(location.hash);
  const isKeys = $derived(hash.split("?")[0] === "#keys");
  const isLoad = $derived(hash.split("?")[0] === "#load");
  const isConsole = $derived(hash === "#console");
  const isOverview = $derived(!isLoad && !isKeys && !isConsole);

  $effect(() => ui.start(asked));
  $effect(() => overview.watchStatus());
  $effect(() => {
    document.documentElement.dataset["theme"] = ui.theme;
    document.documentElement.lang = shown.language;
    document.title = `${t(`health.${overview.health}`)} · ${t("app.name")}`;
  });
</script>

<svelte:window onhashchange={() => (hash = location.hash)} />

<div class="overview">
  <header>
    <span class="brand"><Logo /><b class="b t15" lang="en">{t("app.name")}</b></span>
    <nav aria-label={t("nav.views")}>
      <a href="#overview" class={{ on: isOverview }} aria-current={isOverview ? "page" : undefined}>{t("nav.overview")}</a>
      <a href="#load" class={{ on: isLoad }} aria-current={isLoad ? "page" : undefined}>{t("nav.load")}</a>
      <a href="#keys" class={{ on: isKeys }} aria-current={isKeys ? "page" : undefined}>{t("nav.keys")}</a>
      <a href="#console" class={{ on: isConsole }} aria-current={isConsole ? "page" : undefined}>{t("nav.console")}</a>
      <a href="./?live={location.hostname}:{port}">{t("nav.cluster")}</a>
      <a href="./#lesson=server">{t("nav.lessons")}</a>
    </nav>
    <span class="grow"></span>
    <span class="settings m">
      {#each languages as language (language)}
        <button type="button" lang={language} class={{ on: shown.language === language }} aria-pressed={shown.language === language} onclick={() => ui.setLanguage(language)}>{names[language]}</button>
      {/each}
      <button type="button" onclick={() => ui.toggleTheme()}>{t("nav.theme")}</button>
    </span>
  </header>
  <main>
    {#if isConsole}
      {#await import("../console/LiveConsole.svelte") then { default: LiveConsole }}<LiveConsole node={overview.cluster?.node ?? location.hostname} />{:catch}<p class="c-down" role="alert">{t("error.part")}</p>{/await}
    {:else if isLoad}
      <LoadView {load} {hash} databases={overview.cluster?.databases} />
    {:else if isKeys}<KeysView {keys} {hash} databases={overview.cluster?.databases} />{:else}<OverviewView {overview} />{/if}
  </main>
</div>

<style>
  header,
  nav,
  .brand,
  .settings {
    display: flex;
    align-items: center;
    gap: 0 20px;
    white-space: nowrap;
  }
  header {
    flex-wrap: wrap;
    padding: 0 24px;
    border-bottom: 1px solid var(--hair);
  }
  .brand {
    gap: 10px;
    height: 48px;
  }
  nav a {
    min-width: 24px;
    line-height: 44px;
    color: var(--muted);
    text-decoration: none;
    border-block: 2px solid transparent;
  }
  nav .on {
    border-bottom-color: var(--ink);
  }
  header .on {
    color: var(--ink);
    font-weight: 600;
  }
  button {
    min-width: 24px;
    min-height: 32px;
  }
  @media (max-width: 600px) {
    header {
      padding: 0 16px;
    }
    nav {
      flex-wrap: wrap;
      column-gap: 14px;
    }
  }
</style>
