<!-- Keys of one database: a search on one side, the open key and the hottest ones on the other. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { lookUp, t, tn } from "../../messages/overview.ts";
  import type { Keys } from "../../model/overview/keys.svelte.ts";
  import type { ClusterStatus, Word } from "../../model/overview/overview.svelte.ts";
  import Failed from "./Failed.svelte";
  import { rounded } from "./formats.ts";
  import KeyValue from "./KeyValue.svelte";
  import Silent from "./Silent.svelte";
  import Text from "./Text.svelte";

  let { keys, databases }: { keys: Keys; databases: ClusterStatus["databases"] } = $props();
  const { search, open, hot } = $derived(keys);
  let pattern = $state(untrack(() => keys.search?.pattern ?? ""));
  let side = $state<HTMLElement>();

  $effect(() => keys.watchHot(keys.database));
  $effect(() => untrack(() => keys.find(pattern)));

  function submit(event: SubmitEvent): void {
    event.preventDefault();
    keys.find(pattern);
  }

  function show(key: Word): void {
    void keys.show(key);
    side?.scrollIntoView();
  }
</script>

{#snippet link(key: Word)}
  <button type="button" class="key" class:b={key === open?.key} onclick={() => show(key)}><Text word={key} /></button>
{/snippet}

<h1 class="hidden-text">{t("overview.keys")}</h1>
<form onsubmit={submit}>
  <label>
    <span class="m">{t("keys.database")}</span>
    <!-- A user without `+info` is not told which ones exist. -->
    <select class="field-in" value={keys.database} onchange={(event) => keys.choose(Number(event.currentTarget.value))}>
      {#each databases ?? Array.from({ length: 16 }, (_, id) => ({ id, mode: "" })) as { id, mode } (id)}
        <option value={id}>{mode === "" ? id : lookUp(`keys.mode.${mode}`, "keys.mode.available", { id })}</option>
      {/each}
    </select>
  </label>
  <label class="pattern"><span class="m">{t("keys.pattern")}</span><input class="field-in mono" bind:value={pattern} placeholder="user:*" autocapitalize="off" spellcheck="false" /></label>
  <button type="submit" class="primary">{t("keys.search")}</button>
</form>

<div class="sides">
  <div class="side" bind:this={side}>
    {#if open !== null}<KeyValue {open} onturn={(cursors) => void keys.show(open.key, cursors)} />{/if}
    <section data-hot>
      <h2>{t("keys.hot")}<span class="end">{t("keys.hotNote")}</span></h2>
      {#if hot?.ok === false}
        <Failed failure={hot.failure} />
      {:else if hot !== null}
        <Silent names={hot.value.silent} />
        {#if hot.value.keys.length === 0}
          <p class="m">{t("keys.noHot")}</p>
        {:else}
          <table>
            <thead><tr><th>{t("keys.key")}</th><th class="r">{t("keys.perSecond")}</th></tr></thead>
            <tbody>
              {#each hot.value.keys as { key, is_prefix, per_second }, index (index)}
                <tr><td>{#if is_prefix}<Text word={key} />…{:else}{@render link(key)}{/if}</td><td class="r">≈ {rounded(per_second)}</td></tr>
              {/each}
            </tbody>
          </table>
        {/if}
      {/if}
    </section>
  </div>
  {#if search !== null && !search.isName}
    <section class="found" data-found>
      <h2 role="status">{search.isRunning ? t("keys.searching") : tn(search.cursor === null ? "keys.all" : "keys.some", search.found.length)}</h2>
      {#if /[[\\]/.test(search.pattern)}<p class="m t12">{t("keys.escape")}</p>{/if}
      {#if search.found.length > 0}
        <table>
          <thead><tr><th>{t("keys.key")}</th><th class="r">{t("keys.type")}</th></tr></thead>
          <tbody>
            {#each search.found as { key, type }, index (index)}<tr><td>{@render link(key)}</td><td class="r m" lang="en">{type}</td></tr>{/each}
          </tbody>
        </table>
      {/if}
      {#if search.failure !== null}<Failed failure={search.failure} />{/if}
      {#if search.cursor !== null}<button type="button" class="ul" disabled={search.isRunning} onclick={() => void keys.findMore()}>{t("keys.more")}</button>{/if}
    </section>
  {/if}
</div>

<style>
  form,
  label {
    display: flex;
    align-items: center;
    gap: 8px;
    white-space: nowrap;
  }
  form {
    flex-wrap: wrap;
    gap: 10px 24px;
  }
  select {
    appearance: auto;
  }
  .pattern {
    flex: 0 1 480px;
    min-width: 0;
  }
  input {
    flex: 1;
    field-sizing: fixed;
  }
  .key {
    min-width: 24px;
    min-height: 24px;
    margin: -2px 0;
    text-decoration: underline var(--edge);
    text-underline-offset: 3px;
  }
  .side {
    scroll-margin-top: 140px;
  }
  @media (min-width: 900px) {
    .sides {
      display: grid;
      grid-template-columns: minmax(0, 2fr) minmax(0, 3fr);
      grid-template-areas: "found side";
      gap: 40px;
    }
    .found {
      grid-area: found;
    }
    .side {
      grid-area: side;
    }
    .side:only-child {
      grid-column: 1 / -1;
    }
  }
</style>
