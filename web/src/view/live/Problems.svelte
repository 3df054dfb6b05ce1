<!-- The problems of a live cluster. -->
<script lang="ts">
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import Problem from "./Problem.svelte";

  const { scene } = useView();
  const problems = $derived(scene.live?.report?.problems ?? []);
</script>

{#if problems.length > 0}
  <section>
    <h2>{t("live.problems")}</h2>
    <ul class="rows t12">
      {#each problems as { code, severity, message, next_step }, index (index)}
        <li data-problem={code}><Problem {severity} {message} {next_step} /></li>
      {/each}
    </ul>
  </section>
{/if}

<style>
  li {
    padding-top: 6px;
    overflow-wrap: anywhere;
  }
</style>
