<!-- Keys of one database: a search on one side and the open key on the other. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { t } from "../../messages/overview.ts";
  import { ALL_KEYS, TYPES, addressOf, hashOf } from "../../model/overview/address.ts";
  import type { Change, Keys } from "../../model/overview/keys.svelte.ts";
  import type { ClusterStatus, Word } from "../../model/overview/overview.svelte.ts";
  import ChangeOutcome from "./ChangeOutcome.svelte";
  import DatabaseChoice from "./DatabaseChoice.svelte";
  import FoundKeys from "./FoundKeys.svelte";
  import KeyActions from "./KeyActions.svelte";
  import KeyValue from "./KeyValue.svelte";

  let { keys, hash, databases }: { keys: Keys; hash: string; databases: ClusterStatus["databases"] } = $props();
  const { address, search, open, changed } = $derived(keys);
  const asked = $derived(addressOf(hash));
  const searched = $derived(address.query);
  let query = $derived(searched);
  let side = $state<HTMLElement>();

  $effect.pre(() => {
    const next = asked ?? ALL_KEYS;
    untrack(() => keys.go(next));
  });
  $effect(() => () => keys.endSearch());
  $effect(() => {
    if (address.key !== null) focusSide();
  });

  function focusSide(): void {
    side?.focus({ preventScroll: true });
    side?.scrollIntoView();
  }

  function find(event: Event | null, database: number, type = address.type): void {
    event?.preventDefault();
    const next = { database, query, isLiteral: address.isLiteral && query === address.query, type, key: null };
    keys.endSearch();
    if (hashOf(next) === hash) keys.go(next);
    else location.hash = hashOf(next);
  }

  function change(key: Word, wanted: Change): void {
    focusSide(); // The button that has the focus is about to go.
    void keys.change(key, wanted);
  }
</script>

<h1 class="hidden-text">{t("overview.keys")}</h1>
<form onsubmit={(event) => find(event, address.database)}>
  <DatabaseChoice database={address.database} {databases} onchoose={(database) => find(null, database)} />
  <label class="pattern"><span class="m">{t("keys.pattern")}</span><input class="field-in mono" bind:value={query} placeholder="user:" autocapitalize="off" spellcheck="false" /></label>
  <label>
    <span class="m">{t("keys.type")}</span>
    <select class="field-in" value={address.type} onchange={(event) => find(event, address.database, event.currentTarget.value)}>
      <option value="">{t("keys.anyType")}</option>
      {#each TYPES as type (type)}<option lang="en">{type}</option>{/each}
    </select>
  </label>
  <button type="submit" class="primary">{t("keys.search")}</button>
</form>
{#if asked === null}<p class="controls c-down" role="alert">{t("keys.badAddress")}</p>{/if}

<div class="sides">
  <div class="side" tabindex="-1" bind:this={side}>
    <ChangeOutcome {changed} />
    {#if open !== null}
      <KeyValue {open} onturn={(cursors) => void keys.turn(cursors)}>
        {#snippet actions(hasExpiry)}
          <KeyActions database={address.database} {hasExpiry} isBusy={changed?.outcome === null} onchange={(wanted) => change(open.key, wanted)} />
        {/snippet}
      </KeyValue>
    {/if}
  </div>
  <div class="found">{#if search !== null}<FoundKeys {keys} {search} />{/if}</div>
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
  .side {
    scroll-margin-top: 140px;
    outline: none;
  }
  @media (min-width: 900px) {
    .sides {
      display: grid;
      grid-template-columns: minmax(0, 4fr) minmax(0, 5fr);
      grid-template-areas: "found side";
      gap: 0 40px;
    }
    .found {
      grid-area: found;
    }
    .side {
      grid-area: side;
    }
  }
</style>
