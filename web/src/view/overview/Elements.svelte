<!-- A page of a value, in the format that the reader chooses. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { KeyDetail } from "../../model/overview/keys.svelte.ts";
  import type { Word } from "../../model/overview/overview.svelte.ts";
  import { type Format, formatted, indentedJson } from "../../model/overview/readable.ts";
  import { expiry } from "./formats.ts";
  import Text from "./Text.svelte";

  interface Props {
    held: NonNullable<KeyDetail["held"]>;
    nowMs: number;
    cursors: readonly string[];
    onturn: (cursors: readonly string[]) => void;
  }

  let { held, nowMs, cursors, onturn }: Props = $props();
  const COLUMNS: Readonly<Record<string, readonly ("field" | "value" | "score" | "member" | "id" | "fields")[]>> = {
    hash: ["field", "value"],
    zset: ["score", "member"],
    stream: ["id", "fields"],
  };
  const { type, elements, cursor } = $derived(held);
  const columns = $derived(COLUMNS[type] ?? (["value"] as const));
  const hasEnds = $derived(type === "hash" && elements.some((words) => words.length > 2));
  const formats: readonly Format[] = $derived(elements.flat().some((word) => indentedJson(word) !== null) ? ["json", "text", "hex"] : ["text", "hex"]);
  let chosen = $state<Format>("json");
  const format = $derived(formats.includes(chosen) ? chosen : "text");
</script>

{#snippet value(word: Word | undefined)}
  <Text word={formatted(word ?? "", format)} lengthMax={type === "string" ? Infinity : 1_000} canExpand hasLines />
{/snippet}

<div class="controls">
  <span class="chk grow" role="group" aria-label={t("keys.format")}>
    {#each formats as one (one)}
      <button type="button" class={["format", { on: one === format }]} aria-pressed={one === format} onclick={() => (chosen = one)}>{t(`keys.format.${one}`)}</button>
    {/each}
  </span>
  {#if cursor !== null || cursors.length > 1}
    <span class="pages chk">
      <button type="button" class="ul" disabled={cursors.length === 1} onclick={() => onturn(cursors.slice(0, -1))}>{t(type === "stream" ? "keys.newer" : "keys.previous")}</button>
      <span class="m">{t("keys.page", { page: cursors.length })}</span>
      <button type="button" class="ul" disabled={cursor === null} onclick={() => onturn([...cursors, cursor ?? ""])}>{t(type === "stream" ? "keys.older" : "keys.next")}</button>
    </span>
  {/if}
</div>
{#key cursors.length}
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <div class="value" role="group" aria-label={t("keys.value")} tabindex="0">
    <table>
      <thead><tr>{#each columns as column (column)}<th>{t(`keys.${column}`)}</th>{/each}{#if hasEnds}<th>{t("keys.expiry")}</th>{/if}</tr></thead>
      <tbody data-value>
        {#each elements as [first = "", ...rest], index (index)}
          <tr>
            {#if columns.length > 1}<td class="first"><Text word={first} lengthMax={1_000} canExpand /></td>{/if}
            <td>
              {#if type === "stream"}
                <dl>
                  {#each rest as word, place (place)}
                    {#if place % 2 === 0}<dt><Text {word} canExpand /></dt>{:else}<dd>{@render value(word)}</dd>{/if}
                  {/each}
                </dl>
              {:else}
                {@render value(columns.length > 1 ? rest[0] : first)}
              {/if}
            </td>
            {#if hasEnds}<td>{expiry(Number(rest[1]) || null, nowMs)}</td>{/if}
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
{/key}

<style>
  .format {
    padding: 2px 8px;
    color: var(--muted);
  }
  .on {
    color: var(--ink);
    font-weight: 600;
    background: var(--band);
  }
  .pages {
    gap: 16px;
  }
  .value {
    max-height: 50vh;
    overflow-y: auto;
  }
  .first {
    width: 28%;
  }
</style>
