<!-- One key: its type and expiry, a page of its value, and what each owner holds. -->
<script lang="ts">
  import { t, tn } from "../../messages/overview.ts";
  import type { OpenKey, Version } from "../../model/overview/keys.svelte.ts";
  import Failed from "./Failed.svelte";
  import { moment, relative } from "./formats.ts";
  import StreamGroups from "./StreamGroups.svelte";
  import Text from "./Text.svelte";

  let { open, onturn }: { open: OpenKey; onturn: (cursors: readonly string[]) => void } = $props();
  const { key, cursors, answer } = $derived(open);
  const COLUMNS: Readonly<Record<string, readonly ("field" | "value" | "score" | "member" | "id" | "fields")[]>> = {
    hash: ["field", "value"],
    zset: ["score", "member"],
    stream: ["id", "fields"],
  };

  function expiryOf(ends: number | null, now: number): string {
    return ends === null ? t("keys.never") : `${moment(ends)} (${relative(ends - now)})`;
  }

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
    {@const { held, refusal, owners, now_ms } = answer.value}
    {#if refusal !== null}
      <p class="words"><b class="b c-down">{t("keys.unread")}</b> <span lang="en">{refusal.code} {refusal.message}</span></p>
    {:else if held === null}
      <p>{t("keys.none")}</p>
    {:else}
      {@const { type, length, expires_at_ms: ends, siblings = 1, cursor, elements } = held}
      {@const columns = COLUMNS[type] ?? ["value"]}
      {@const hasEnds = type === "hash" && elements.some((words) => words.length > 2)}
      <dl>
        <dt>{t("keys.type")}</dt><dd lang="en">{type}</dd>
        <dt>{t("keys.length")}</dt><dd>{tn(type === "string" ? "keys.bytes" : "keys.elements", length)}</dd>
        <dt>{t("keys.expiry")}</dt><dd>{expiryOf(ends, now_ms)}</dd>
      </dl>
      {#if siblings > 1}<p class="c-conflict">{t("keys.siblings", { count: siblings })}</p>{/if}
      {#if cursor !== null || cursors.length > 1}
        <p class="pages">
          <button type="button" class="ul" disabled={cursors.length === 1} onclick={() => onturn(cursors.slice(0, -1))}>{t("keys.previous")}</button>
          <span class="m">{t("keys.page", { page: cursors.length })}</span>
          <button type="button" class="ul" disabled={cursor === null} onclick={() => onturn([...cursors, cursor ?? ""])}>{t("keys.next")}</button>
        </p>
      {/if}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
      <div class="value" role="group" aria-label={t("keys.value")} tabindex="0">
        <table>
          <thead><tr>{#each columns as column (column)}<th>{t(`keys.${column}`)}</th>{/each}{#if hasEnds}<th>{t("keys.expiry")}</th>{/if}</tr></thead>
          <tbody data-value>
            {#each elements as [first = "", ...rest], index (index)}
              <tr>
                <td><Text word={first} lengthMax={type === "string" ? Infinity : 1_000} canExpand /></td>
                {#if columns.length > 1}<td>{#each hasEnds ? rest.slice(0, 1) : rest as word, place (place)}<span class="word"><Text {word} lengthMax={1_000} canExpand /></span>{/each}</td>{/if}
                {#if hasEnds}<td>{expiryOf(Number(rest[1]) || null, now_ms)}</td>{/if}
              </tr>
            {/each}
          </tbody>
        </table>
      </div>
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
  dl {
    display: grid;
    grid-template-columns: max-content 1fr;
    gap: 0 16px;
    margin-bottom: 8px;
  }
  dt {
    color: var(--muted);
  }
  .pages {
    display: flex;
    align-items: center;
    gap: 16px;
    margin-bottom: 8px;
  }
  .value {
    max-height: 50vh;
    overflow-y: auto;
  }
  .word {
    margin-right: 12px;
  }
  h3 {
    margin: 16px 0 6px;
  }
</style>
