<!-- One problem and its next step, in the words of `kvorum status`. What stands in backticks there is a command. -->
<script lang="ts">
  import { t } from "../../messages/later.ts";

  let { severity, message, next_step }: { severity: string; message: string; next_step: string } = $props();
</script>

{#snippet words(text: string)}
  <span lang="en">{#each text.split("`") as part, index (index)}{#if index % 2 === 1}<code class="mono">{part}</code>{:else}{part}{/if}{/each}</span>
{/snippet}

<b class="b {severity === 'critical' ? 'c-down' : 'c-hint'}">{t(severity === "critical" ? "health.critical" : "live.warning")}</b>
{@render words(message)}
<p class="m">{t("live.nextStep")} {@render words(next_step)}</p>
