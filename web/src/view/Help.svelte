<!-- All keys, in place; no modal: the page goes on beside it. -->
<script lang="ts">
  import { t } from "../messages/later.ts";
  import { ui } from "./ui.svelte.ts";

  let close = $state<HTMLButtonElement>();
  $effect(() => close?.focus());
  const rows = [
    { keys: ["Space", ".", ",", "[", "]", "E"], text: "help.time" },
    { keys: ["1", "…", "9", "←", "→"], text: "help.nodes" },
    { keys: ["P", "G", "D"], text: "help.verbs" },
    { keys: ["X", "C", "S", "L", "⇧C"], text: "help.faults" },
    { keys: ["R", "T", "M", "/", "K"], text: "help.views" },
    { keys: ["F"], text: "help.lecture" },
    { keys: ["?", "Esc"], text: "help.escape" },
  ] as const;
</script>

<aside class="help" aria-label={t("nav.help")}>
  <div class="head">
    <h2>{t("help.title")}</h2>
    <button type="button" class="ul" bind:this={close} onclick={() => (ui.isHelpOpen = false)}>{t("nav.close")}</button>
  </div>
  <p class="m">{t("help.about")}</p>
  <dl>
    {#each rows as row (row.text)}
      <dt>{#each row.keys as key, index (index)}{#if key === "…"}<span class="m">…</span>{:else}<kbd class="kbd">{key}</kbd>{/if}{/each}</dt>
      <dd class="t12 m">{t(row.text)}</dd>
    {/each}
  </dl>
  <div class="single t12">
    <span>{t("help.single")}</span>
    <button type="button" class="ul" aria-pressed={ui.areKeysOn} onclick={() => ui.setKeys(!ui.areKeysOn)}>{t(ui.areKeysOn ? "help.on" : "help.off")}</button>
  </div>
</aside>

<style>
  .help {
    position: fixed;
    top: 47px;
    right: 0;
    width: min(424px, 100vw);
    max-height: calc(100vh - 48px);
    overflow-y: auto;
    background: var(--raised);
    border: 1px solid var(--rule);
    border-right: 0;
    padding: 16px 24px 20px;
    z-index: 5;
  }
  .head {
    display: flex;
    justify-content: space-between;
    align-items: center;
    margin-bottom: 4px;
  }
  dl {
    display: grid;
    grid-template-columns: auto 1fr;
    gap: 8px 16px;
    margin: 14px 0;
    align-items: center;
  }
  dt {
    display: flex;
    gap: 4px;
  }
  kbd {
    font-family: inherit;
  }
  .single {
    display: flex;
    gap: 12px;
    align-items: center;
    border-top: 1px solid var(--hair);
    padding-top: 10px;
  }
</style>
