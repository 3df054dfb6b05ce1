<!-- In place of the composer, a live cluster says how the page is connected to it. -->
<script lang="ts">
  import { tn } from "../../messages/index.svelte.ts";
  import { useScene } from "../context.ts";
  import { connectionSentence, isCutOff } from "./connection.ts";

  const scene = useScene();
  const { live } = $derived(scene);
</script>

{#if live}
  <p class={isCutOff(live) ? "c-down" : "m"} data-live={live.status}>
    {#if live.status === "attached"}<b class="b c-ink">{tn("live.nodes", scene.picture?.nodes.length ?? 0)}</b>{/if}
    {connectionSentence(live)}
  </p>
{/if}

<style>
  p {
    height: 52px;
    padding: 0 24px;
    display: flex;
    align-items: center;
    gap: 12px;
    border-bottom: 1px solid var(--hair);
  }
</style>
