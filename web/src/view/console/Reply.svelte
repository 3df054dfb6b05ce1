<!-- A printed reply, and how much of it was left out. -->
<script lang="ts">
  import { t } from "../../messages/console.ts";
  import type { Printed } from "../../model/console/print.ts";

  let { reply, isError = false }: { reply: Printed; isError?: boolean } = $props();
</script>

<pre class={["mono", { "c-down": isError }]} translate="no" data-reply>{reply.text}</pre>
{#if reply.omittedItems > 0}<p class="m t12">{t("console.omittedItems", { count: reply.omittedItems })}</p>{/if}
{#if reply.omittedBytes > 0}<p class="m t12">{t("console.omittedBytes", { count: reply.omittedBytes })}</p>{/if}
