<!-- Names the members that a sum lacks. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import { list } from "../../messages/index.svelte.ts";

  let { names }: { names: readonly string[] } = $props();
</script>

{#if names.length > 0}<p class="t12 c-hint words">{t("overview.without", { names: list(names) })}</p>{/if}
