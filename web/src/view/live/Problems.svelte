<!-- The problems of a live cluster with their next steps, in the words of `kvorum status`. -->
<script lang="ts">
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";

  const { scene } = useView();
  const problems = $derived(scene.live?.report?.problems ?? []);
</script>

{#if problems.length > 0}
  <section>
    <h2>{t("live.problems")}</h2>
    <ul class="rows t12">
      {#each problems as { code, severity, message, next_step }, index (index)}
        <li data-problem={code}>
          <b class="b {severity === 'critical' ? 'c-down' : 'c-hint'}">{t(severity === "critical" ? "health.critical" : "live.warning")}</b>
          <span lang="en">{message}</span>
          <p class="m">{t("live.nextStep")} <span lang="en">{next_step}</span></p>
        </li>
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
