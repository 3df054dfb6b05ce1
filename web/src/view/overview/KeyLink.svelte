<!-- The name of a key, as a link to its address. -->
<script lang="ts">
  import { hashOf } from "../../model/overview/address.ts";
  import type { Keys } from "../../model/overview/keys.svelte.ts";
  import type { Word } from "../../model/overview/overview.svelte.ts";
  import Text from "./Text.svelte";

  let { keys, key }: { keys: Keys; key: Word } = $props();
  const isOpen = $derived(keys.isOpen(key));
</script>

<a href={hashOf({ ...keys.address, key })} class={{ b: isOpen }} aria-current={isOpen ? "true" : undefined}><Text word={key} /></a>

<style>
  a {
    display: block;
    margin: -2px 0;
    padding: 2px 0;
    text-decoration: underline var(--edge);
    text-underline-offset: 3px;
  }
</style>
