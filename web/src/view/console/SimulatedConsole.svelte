<!-- The console of the playground, through a node that the reader chooses. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { t } from "../../messages/console.ts";
  import type { Console as Model } from "../../model/console/console.svelte.ts";
  import { useView } from "../context.ts";
  import { nameIn } from "../names.ts";
  import Console from "./Console.svelte";

  let { model }: { model: Model } = $props();
  const { scene, actions } = useView();
  const EXAMPLES = ["put cart:42 milk", "get cart:42", "LPUSH jobs a b", "LMOVE jobs working LEFT RIGHT", "HELP"];
  const nodes = $derived(scene.picture?.nodes ?? []);

  // Any new picture may be of another cluster, or show a node that has died.
  $effect(() => {
    if (nodes.length === 0) return;
    untrack(() => {
      model.checkConnections();
      if (model.client.prompt.node >= nodes.length) model.choose(0);
    });
  });
</script>

<Console {model} nameOf={(node) => nameIn(scene, node)} about={t("console.aboutSimulated")} examples={EXAMPLES} isSimulated>
  {#snippet chooser()}
    <label class="m">
      {t("composer.through")}
      <select class="field-in c-ink b" value={model.client.prompt.node} onchange={(event) => model.choose(Number(event.currentTarget.value))}>
        {#each nodes, node (node)}<option value={node}>{nameIn(scene, node)}</option>{/each}
      </select>
    </label>
  {/snippet}
  {#snippet waiting()}
    {#if !scene.isPlaying}
      {t("console.paused")} <button type="button" class="ul c-ink" onclick={() => actions.play()}>{t("console.resume")}</button>
    {:else if model.client.state === "blocked"}
      {t("console.blocked")}
    {:else if scene.isSlowMotion}
      {t("console.slow")} <button type="button" class="ul c-ink" onclick={() => actions.setSlowMotion(false)}>{t("console.fullSpeed")}</button>
    {/if}
  {/snippet}
</Console>

<style>
  label {
    margin-right: 12px;
    white-space: nowrap;
  }
  select {
    text-align: center;
  }
  @media (pointer: coarse) {
    select {
      min-width: 44px;
      height: 36px;
    }
  }
</style>
