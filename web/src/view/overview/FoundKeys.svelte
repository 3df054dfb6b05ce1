<!-- How far a search has come, and its keys with type, size and expiry. -->
<script lang="ts">
  import { SvelteSet } from "svelte/reactivity";
  import { t, tn } from "../../messages/overview.ts";
  import { hashOf } from "../../model/overview/address.ts";
  import { rowsOf } from "../../model/overview/groups.ts";
  import type { Keys } from "../../model/overview/keys.svelte.ts";
  import type { Search } from "../../model/overview/search.svelte.ts";
  import { size } from "../names.ts";
  import Failed from "./Failed.svelte";
  import { moment, relative } from "./formats.ts";
  import KeyLink from "./KeyLink.svelte";
  import Text from "./Text.svelte";

  let { keys, search }: { keys: Keys; search: Search } = $props();
  const { by, found, cursor, progress, failure, isRunning } = $derived(search);
  const open = new SvelteSet<string>();
</script>

<section data-found>
  <h2 role="status">{isRunning ? t("keys.searching") : tn(cursor === null ? "keys.all" : "keys.some", found.length)}</h2>
  {#if by === "pattern"}
    <p class="note m t12">{t("keys.isPattern")} <a href={hashOf({ ...keys.address, isLiteral: true, key: null })}>{t("keys.asPrefix")}</a></p>
  {/if}
  {#if found.length > 0}
    <table>
      <thead><tr><th>{t("keys.key")}</th><th>{t("keys.type")}</th><th class="r">{t("keys.size")}</th><th class="r">{t("keys.expiry")}</th></tr></thead>
      <tbody>
        {#each rowsOf(found, open) as row, index (index)}
          {const indent = $derived(`${String(row.depth * 16)}px`)}
          {#if "prefix" in row}
            {const { prefix, word, count, isOpen } = $derived(row)}
            <tr>
              <td class="name" style:padding-left={indent}>
                <button type="button" aria-expanded={isOpen} onclick={() => open.delete(prefix) || open.add(prefix)}><span aria-hidden="true">{isOpen ? "−" : "+"}</span> <Text {word} /></button>
              </td>
              <td class="m" colspan="3">{tn("keys.inGroup", count)}</td>
            </tr>
          {:else}
            {const { key, type, length, expires_at_ms: ends, now_ms } = $derived(row.found)}
            <tr>
              <td class="name" style:padding-left={indent}><KeyLink {keys} {key} /></td>
              <td class="m" lang="en">{type}</td>
              <td class="r m">{length === null ? "–" : type === "string" ? size(length) : tn("keys.elements", length)}</td>
              <td class={["r", { m: ends === null }]} title={ends === null ? undefined : moment(ends)}>{length === null ? "–" : ends === null ? t("keys.never") : relative(ends - now_ms)}</td>
            </tr>
          {/if}
        {/each}
      </tbody>
    </table>
  {/if}
  {#if failure !== null}<Failed {failure} />{/if}
  {#if cursor !== null}
    <p class="controls">
      <button type="button" class="ul" onclick={() => (isRunning ? search.stop() : void search.findMore())}>{t(isRunning ? "keys.stop" : "keys.more")}</button>
      <label class="chk m"><progress value={progress}></progress>{t("keys.progress", { percent: Math.floor(100 * progress) })}</label>
    </p>
  {/if}
</section>

<style>
  .note {
    margin-bottom: 8px;
  }
  .name {
    width: 100%;
  }
  .name button {
    min-height: 24px;
    text-align: left;
  }
  progress {
    width: 100px;
    accent-color: var(--owner);
  }
  @media (max-width: 600px) {
    section td:not(.name) {
      font-size: 12px;
      white-space: normal;
    }
    .name {
      width: 42%;
    }
  }
</style>
