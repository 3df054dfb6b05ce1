<!-- The consumer groups of a stream. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { Word } from "../../model/overview/overview.svelte.ts";
  import Text from "./Text.svelte";

  let { groups }: { groups: readonly (readonly Word[])[] } = $props();
  const COLUMNS = ["group", "delivered", "consumers", "pending"] as const;
</script>

<table class="words" data-groups>
  <thead><tr>{#each COLUMNS as column (column)}<th>{t(`keys.${column}`)}</th>{/each}</tr></thead>
  <tbody>
    {#each groups as words, index (index)}
      <tr>{#each words as word, place (place)}<td><Text {word} canExpand /></td>{/each}</tr>
    {/each}
  </tbody>
</table>

<style>
  table {
    margin-top: 16px;
  }
</style>
