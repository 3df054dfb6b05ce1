<!-- Versions of a key that have not seen each other, what each has seen, and the put that ends it. -->
<script lang="ts">
  import type { KeyPicture } from "kvorum";
  import { t, tn } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { actorName } from "../names.ts";
  import Icon from "../parts/Icon.svelte";
  import { seenBy } from "./versions.ts";
  import { ui } from "../ui.svelte.ts";

  let { key }: { key: KeyPicture } = $props();
  const { scene, actions, say } = useView();
  const table = $derived(seenBy(key));
  const laterActor = $derived(key.actors.find((actor) => /\.\d+$/.test(actor)));
  const rowHeight = 22;
  let value = $state("");
  let input = $state<HTMLInputElement>();
  $effect(() => {
    if (ui.isMerging) {
      value = key.siblings.find((one) => one.value !== null)?.value ?? "";
      input?.focus();
      input?.select();
      input?.form?.scrollIntoView({ block: "nearest" });
    }
  });

  function merge(event: SubmitEvent): void {
    event.preventDefault();
    if (actions.merge(value)) {
      ui.isMerging = false;
      say(t("say.merge"));
    }
  }
</script>

<section>
  <h2><Icon name="fork" role="conflict" /><span class="count">{tn("siblings.count", key.siblings.length)}</span><span class="end">{t("siblings.neither")}</span></h2>
  <div class="rows fork">
    <svg width="20" height={rowHeight * (2 + key.siblings.length) + 8} aria-hidden="true">
      {#each key.siblings as sibling, index (sibling.dot)}
        {const y = $derived(10 + rowHeight * (2 + index) + 6)}
        <path d="M6 {rowHeight + 19}V{y - 5}Q6 {y} 11 {y}" fill="none" stroke="var(--conflict)" stroke-width="1.8" />
        <circle cx="12" cy={y} r="3.6" fill="var(--conflict)" />
      {/each}
      <circle cx="6" cy={rowHeight + 16} r="3.4" fill="var(--bg)" stroke="var(--quiet)" stroke-width="1.6" />
    </svg>
    <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
    <div class="scroll" role="region" aria-label={t("siblings.table")} tabindex="0">
      <table class="t12">
        <thead>
          <tr>
            <th scope="col" class="m">{t("siblings.hasSeen")}</th>
            {#each key.actors as actor (actor)}<th scope="col" class="m r">{actorName(scene, actor)}</th>{/each}
          </tr>
        </thead>
        <tbody>
          <tr class="q">
            <th scope="row" class="q">{t("siblings.common")}</th>
            {#each table.common as counter, index (index)}<td class="r">{counter}</td>{/each}
          </tr>
          {#each table.rows as { sibling, cells } (sibling.dot)}
            <tr>
              <th scope="row" class="b value">{sibling.value ?? t("siblings.tombstone")}</th>
              {#each cells as cell, index (index)}<td class="r {cell.isOwn ? 'b c-conflict' : ''}">{cell.counter}</td>{/each}
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  </div>
  {#if laterActor !== undefined}<p class="t12 m">{t("siblings.actors", { actor: actorName(scene, laterActor) })}</p>{/if}
  {#if scene.mode === "simulated"}
    {#if ui.isMerging}
      <form onsubmit={merge} class="merge">
        <label class="t12 m" for="merge-value">{t("siblings.mergedValue")}</label>
        <input id="merge-value" class="field-in" bind:this={input} bind:value autocomplete="off" spellcheck="false" />
        <button type="submit" class="primary">{t("siblings.mergeSend")}</button>
      </form>
    {:else}
      <button type="button" class="ul" aria-keyshortcuts="M" onclick={() => (ui.isMerging = true)}>
        {t(key.siblings.length > 2 ? "siblings.mergeAll" : "siblings.merge")}
      </button>
    {/if}
  {/if}
</section>

<style>
  .count {
    white-space: nowrap;
  }
  .fork {
    position: relative;
    padding: 6px 0 0 24px;
  }
  .fork svg {
    position: absolute;
    left: 0;
    top: 0;
  }
  /* As many columns as have written: the values stay in sight beside those that are scrolled to. */
  .scroll {
    overflow-x: auto;
    scrollbar-width: thin;
    scrollbar-color: var(--edge) transparent;
  }
  .scroll th:first-child {
    position: sticky;
    left: 0;
    background: var(--casing);
    white-space: nowrap;
  }
  table {
    border-collapse: collapse;
    width: 100%;
    table-layout: auto;
  }
  th,
  td {
    font-weight: 400;
    text-align: left;
    height: 22px;
    padding: 0;
  }
  th.b {
    font-weight: 600;
  }
  .r {
    text-align: right;
    min-width: 30px;
    width: 30px;
    padding-left: 8px;
    white-space: nowrap;
  }
  td.b {
    font-weight: 600;
  }
  .value {
    max-width: 120px;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  .ul {
    margin-top: 8px;
  }
  .merge {
    display: flex;
    align-items: center;
    gap: 10px;
    margin-top: 8px;
    flex-wrap: wrap;
  }
  .merge input {
    flex: 1;
    min-width: 80px;
  }
</style>
