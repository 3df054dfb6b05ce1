<!-- The collection that a key of a live cluster holds: its type, its length and its first elements. -->
<script lang="ts">
  import type { CollectionPicture } from "kvorum";
  import { number } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/later.ts";

  let { collection }: { collection: CollectionPicture } = $props();
  const rest = $derived(collection.length - collection.elements.length);
</script>

<span class="b">{t("live.collection", { type: collection.type, length: number(collection.length) })}</span>
{#if collection.elements.length > 0}
  <ul data-elements>
    {#each collection.elements as words, index (index)}<li>{words.join(" · ")}</li>{/each}
  </ul>
  {#if rest > 0}<div class="m">{t("live.moreElements", { rest: number(rest) })}</div>{/if}
{/if}

<style>
  ul {
    margin: 4px 0;
    padding-left: 16px;
    list-style: disc;
  }
</style>
