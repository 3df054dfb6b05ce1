<!-- The name of a key, as a link to its value in the Keys view. -->
<script lang="ts">
  import { ALL_KEYS, hashOf } from "../../model/overview/address.ts";
  import type { Word } from "../../model/overview/overview.svelte.ts";
  import Text from "./Text.svelte";

  let { database, key }: { database: number; key: Word } = $props();
</script>

<a href={hashOf({ ...ALL_KEYS, database, key })}><Text word={key} /></a>

<style>
  a {
    display: inline-block;
    min-width: 24px;
    margin: -2px 0;
    padding: 2px 0;
    text-decoration: underline var(--edge);
    text-underline-offset: 3px;
  }
</style>
