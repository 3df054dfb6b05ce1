<!-- A key or a value, always as text. A long one is cut; with `canExpand` the reader can ask for the rest. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { Word } from "../../model/overview/overview.svelte.ts";

  let { word, lengthMax = 200, canExpand = false }: { word: Word; lengthMax?: number; canExpand?: boolean } = $props();
  let expanded = $state.raw<Word | null>(null);
  const text = $derived(typeof word === "string" ? word : word.hex);
  const isCut = $derived(text.length > lengthMax && expanded !== word);
</script>

{#if typeof word !== "string"}<span class="kbd">{t("keys.hex")}</span>{/if}
{#if text === ""}<i class="m">{t("keys.empty")}</i>{:else}<bdi class="mono">{isCut ? `${text.slice(0, lengthMax)}…` : text}</bdi>{/if}
{#if isCut && canExpand}<button type="button" class="ul m t12" onclick={() => (expanded = word)}>{t("keys.whole", { count: text.length })}</button>{/if}

<style>
  bdi {
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
</style>
