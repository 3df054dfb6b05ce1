<!-- One key: its type and expiry, a page of its value, and what each owner holds. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import { t, tn } from "../../messages/overview.ts";
  import type { OpenKey, Version } from "../../model/overview/keys.svelte.ts";
  import Elements from "./Elements.svelte";
  import Failed from "./Failed.svelte";
  import { expiry, moment } from "./formats.ts";
  import StreamGroups from "./StreamGroups.svelte";
  import Text from "./Text.svelte";

  let { open, actions, onturn }: { open: OpenKey; actions: Snippet<[hasExpiry: boolean]>; onturn: (cursors: readonly string[]) => void } = $props();
  const { key, cursors, answer } = $derived(open);

  function versionOf({ value_bytes, live, length, stamp_ms }: Version): string {
    const amount = length === undefined ? tn("keys.bytes", value_bytes) : tn("keys.elements", length);
    const what = value_bytes < 0 ? t("keys.tombstone") : live ? amount : `${amount}, ${t("keys.expired")}`;
    return t("keys.written", { what, when: moment(stamp_ms) });
  }
</script>

<section data-key>
  <h2><span class="grow name"><Text word={key} canExpand /></span><button type="button" class="ul end" onclick={() => onturn([""])}>{t("keys.again")}</button></h2>
  {#if answer === null}
    <p class="m">{t("overview.loading")}</p>
  {:else if !answer.ok}
    <Failed failure={answer.failure} />
  {:else}
    {const { held, refusal, owners, now_ms } = $derived(answer.value)}
    {#if refusal !== null}
      <p class="words"><b class="b c-down">{t("keys.unread")}</b> <span lang="en">{refusal.code} {refusal.message}</span></p>
    {:else if held === null}
      <p>{t("keys.none")}</p>
    {:else}
      {const { type, length, expires_at_ms: ends, siblings = 1 } = $derived(held)}
      <dl>
        <dt>{t("keys.type")}</dt><dd lang="en">{type}</dd>
        <dt>{t("keys.size")}</dt><dd>{tn(type === "string" ? "keys.bytes" : "keys.elements", length)}</dd>
        <dt>{t("keys.expiry")}</dt><dd>{expiry(ends, now_ms)}</dd>
      </dl>
      {#if siblings > 1}<p class="c-conflict">{t("keys.siblings", { count: siblings })}</p>{/if}
      {@render actions(ends !== null)}
      <Elements {held} nowMs={now_ms} {cursors} {onturn} />
      {#if held.groups}<StreamGroups groups={held.groups} />{/if}
    {/if}
    <h3 class="t13 b">{t("keys.owners")}</h3>
    {#if owners === null}
      <p class="m">{t("keys.noOwners")}</p>
    {:else}
      <table class="words" data-owners>
        <thead><tr><th>{t("keys.owner")}</th><th>{t("keys.holds")}</th></tr></thead>
        <tbody>
          {#each owners as { name, holds } (name)}
            <tr>
              <th scope="row" class="b">{name}</th>
              <td>
                {#if holds === null}{t("keys.nothing")}
                {:else if typeof holds === "string"}<span class="c-down">{t(holds === "damaged" ? "keys.damaged" : "overview.noAnswer")}</span>
                {:else}{#each holds.siblings as version, index (index)}<p>{versionOf(version)}</p>{/each}{/if}
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
    {/if}
  {/if}
</section>

<style>
  .name {
    min-width: 0;
  }
  h3 {
    margin: 16px 0 6px;
  }
</style>
