<!-- What the client of a read was given; beside it what was newest, if that is something else. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import type { Received } from "../../model/scene.ts";

  let { received }: { received: Received } = $props();
  const words = (values: readonly string[]): string => (values.length === 0 ? t("tally.nothing") : values.length === 1 ? values.join("") : values.map((value) => `“${value}”`).join(" | "));
</script>

<p class="received" data-received={received.isOld ? "old" : "newest"}>
  {t("tally.received")}: <b class="b">{words(received.values)}</b>
  {#if received.isOld}<span class="c-hint">{t("tally.newest")}: <b class="b">{words(received.newest)}</b></span>{/if}
</p>

<style>
  .received {
    margin-top: 6px;
    overflow-wrap: anywhere;
  }
  span {
    display: block;
  }
</style>
