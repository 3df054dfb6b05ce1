<!-- What the checkers say: never scrolls away, and a violation takes the whole line. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { useView } from "../context.ts";
  import { brokenPromise, clock, violationText } from "../names.ts";
  import Icon from "../parts/Icon.svelte";
  import { ui } from "../ui.svelte.ts";

  const { scene } = useView();
  const verdict = $derived(scene.verdict);
  const violation = $derived(verdict?.violations[0] ?? null);
  const nodes = $derived(scene.picture?.nodes ?? []);
  const isDue = $derived(verdict !== null && verdict.hintsWaiting === 0 && verdict.partitionsDiffering === 0);
</script>

<div class="verdict t12 m" role="group" aria-label={t("verdict.label")} data-verdict>
  {#if scene.mode === "live" && nodes.length === 0}
    <span>{t("verdict.waiting")}</span>
  {:else if scene.mode === "live"}
    {#await import("../live/HealthLine.svelte") then { default: HealthLine }}<HealthLine />{:catch}<span>{t("error.part")}</span>{/await}
  {:else if violation}
    <span class="chk c-down b"><Icon name="down" role="down" />{brokenPromise(violation.checker)}</span>
    <span class="whole">{t("verdict.bad", { checker: violation.checker, clock: clock(violation.atUs), text: violationText(scene, violation.text) })}</span>
  {:else if verdict}
    <span class="chk"><Icon name="check" role="ink" /><b>{t("verdict.good")}</b></span>
    {#if verdict.isLossJudged}
      <span>{t("verdict.acks", { done: verdict.acknowledged, asked: verdict.asked })}</span>
      <span>{t("verdict.deleted")}</span>
    {:else}
      <span>{t(!verdict.isFinal ? "verdict.soFar" : scene.picture?.keyspace.mode === "strong" ? "verdict.ordered" : "verdict.notPromised", { done: verdict.acknowledged, asked: verdict.asked })}</span>
    {/if}
    <span>{t("verdict.downs")}</span>
    <span>{t("verdict.epochs")}</span>
    {#if isDue}
      <span class="last">{t(verdict.isFinal ? "verdict.final" : "verdict.due")}</span>
    {:else}
      <span class="chk last"><Icon name="wait" role="hint" />{t("verdict.notDue", { hints: verdict.hintsWaiting, partitions: verdict.partitionsDiffering })}</span>
    {/if}
  {:else}
    <span>{t("verdict.waiting")}</span>
  {/if}
  {#if ui.hasAllControls && scene.mode === "simulated" && scene.lesson === null && scene.twin === null}
    <button type="button" class="ul" onclick={() => ui.toggleControls()}>{t("nav.fewer")}</button>
  {/if}
</div>

<style>
  /* What does not fit into one line goes on in a second: nothing that was checked is left out. */
  .verdict {
    border-top: 1px solid var(--hair);
    min-height: 36px;
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    align-content: center;
    padding: 3px 24px;
    gap: 0 22px;
    line-height: 17px !important;
    flex: none;
  }
  .verdict > span {
    white-space: nowrap;
  }
  .verdict > .whole {
    white-space: normal;
  }
  .last {
    margin-left: auto;
  }
  b {
    color: var(--ink);
    font-weight: 600;
  }
</style>
