<!-- Loads the playground's console when it is opened. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import { t } from "../../messages/index.svelte.ts";
  import { useView } from "../context.ts";
  import PartMissing from "../parts/PartMissing.svelte";

  let { hasTitle = false, children }: { hasTitle?: boolean; children?: Snippet } = $props();
  const parts = Promise.all([import("./SimulatedConsole.svelte"), useView().actions.console()]);
</script>

<div>
  <h1 class={{ "hidden-text": !hasTitle }}>{t("nav.console")}</h1>
  {@render children?.()}
  {#await parts then [{ default: SimulatedConsole }, model]}<SimulatedConsole {model} />{:catch}<PartMissing />{/await}
</div>

<style>
  /* The input reaches into the padding of the panel. */
  div {
    height: calc(100% + 10px);
    margin-bottom: -10px;
    display: flex;
    flex-direction: column;
  }
  h1 {
    margin-bottom: 6px;
  }
</style>
