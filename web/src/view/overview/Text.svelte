<!-- A key or a value, always as text. A long one is cut; with `canExpand` the reader can ask for the rest. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { Word } from "../../model/overview/overview.svelte.ts";
  import { readable } from "../../model/overview/readable.ts";

  let { word, lengthMax = 200, canExpand = false, hasLines = false }: { word: Word; lengthMax?: number; canExpand?: boolean; hasLines?: boolean } = $props();
  /** More pieces than this get no colour: a page of random bytes would take seconds to draw. */
  const pieceCountMax = $derived(lengthMax === Infinity ? 5_000 : 300);
  let expanded = $state.raw<Word | null>(null);
  const { pieces, isCut } = $derived(readable(word, expanded === word ? Infinity : lengthMax, hasLines));
  const isEscaped = $derived(pieces.some(({ isEscape }) => isEscape));
  const drawn = $derived(pieces.length > pieceCountMax ? [{ text: pieces.map(({ text }) => text).join(""), isEscape: false }] : pieces);
</script>

{#if isEscaped}<span class="kbd" title={t("keys.escapedNote")}>{t("keys.escaped")}</span>{/if}
{#if word === ""}
  <i class="m">{t("keys.empty")}</i>
{:else}
  <bdi class={["mono", { escaped: isEscaped }]}>{#each drawn as { text, isEscape }, index (index)}{#if isEscape}<span class="c-flight">{text}</span>{:else}{text}{/if}{/each}{isCut ? "…" : ""}</bdi>
{/if}
{#if isCut && canExpand}<button type="button" class="ul m t12" onclick={() => (expanded = word)}>{t("keys.whole")}</button>{/if}

<style>
  bdi {
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
  /* Bytes that happen to be Arabic or Hebrew must not change places. */
  .escaped {
    direction: ltr;
    unicode-bidi: isolate-override;
    word-break: break-all;
  }
  .kbd {
    font-weight: 400;
    white-space: nowrap;
    user-select: none;
  }
</style>
