<!-- Deletes a key after a question, and sets or removes its expiry. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { Change } from "../../model/overview/keys.svelte.ts";

  let { database, hasExpiry, isBusy, onchange }: { database: number; hasExpiry: boolean; isBusy: boolean; onchange: (change: Change) => void } = $props();
  const UNITS = [["seconds", 1_000], ["minutes", 60_000], ["hours", 3_600_000], ["days", 86_400_000]] as const;
  /** So many days are still an exact number of milliseconds. The field is text, because a number field reads "1,5" as 15. */
  const COUNT = "[1-9][0-9]{0,7}";
  let asked = $state.raw<{ kind: "delete" | "expire"; by: HTMLElement } | null>(null);
  let count = $state("1");
  let unitMs = $state(3_600_000);

  function focus(element: HTMLElement): void {
    element.focus();
    if (element instanceof HTMLInputElement) element.select();
  }

  function cancel(): void {
    asked?.by.focus();
    asked = null;
  }

  function send(event: Event, change: Change): void {
    event.preventDefault();
    asked = null;
    onchange(change);
  }
</script>

<svelte:window onkeydown={({ key }) => key === "Escape" && cancel()} />

{#snippet opener(kind: "delete" | "expire")}
  <button type="button" class={["ul", { "c-down": kind === "delete" }]} disabled={isBusy} aria-expanded={asked?.kind === kind} onclick={({ currentTarget: by }) => (asked = asked?.kind === kind ? null : { kind, by })}>{t(`keys.${kind}`)}</button>
{/snippet}

<p class="controls">
  {@render opener("expire")}
  {#if hasExpiry}<button type="button" class="ul" disabled={isBusy} onclick={(event) => send(event, { kind: "persist" })}>{t("keys.persist")}</button>{/if}
  {@render opener("delete")}
</p>
{#if asked?.kind === "delete"}
  <div class="controls question" role="alertdialog" aria-labelledby="delete-question">
    <span id="delete-question">{t("keys.delete.question", { database })}</span>
    <button type="button" class="primary delete" onclick={(event) => send(event, { kind: "delete" })}>{t("keys.delete.confirm")}</button>
    <button type="button" class="ul" onclick={cancel} {@attach focus}>{t("keys.cancel")}</button>
  </div>
{:else if asked !== null}
  <form class="controls question" onsubmit={(event) => send(event, { kind: "expire", ttlMs: Number(count) * unitMs })}>
    <label class="chk">{t("keys.expire.in")}<input class="field-in" inputmode="numeric" required pattern={COUNT} title={t("keys.expire.count")} bind:value={count} {@attach focus} /></label>
    <select class="field-in" aria-label={t("keys.unit")} bind:value={unitMs}>
      {#each UNITS as [name, ms] (name)}<option value={ms}>{t(`keys.unit.${name}`)}</option>{/each}
    </select>
    <button type="submit" class="primary">{t("keys.expire.confirm")}</button>
    <button type="button" class="ul" onclick={cancel}>{t("keys.cancel")}</button>
  </form>
{/if}

<style>
  .question {
    padding: 10px 12px;
    background: var(--band);
  }
  .delete {
    color: var(--on-role);
    background: var(--down);
  }
  input {
    width: 80px;
    margin-left: 6px;
  }
  select {
    appearance: auto;
  }
</style>
