<!-- The slow logs of all members as one, the latest command first. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { Answer, SlowLog } from "../../model/overview/overview.svelte.ts";
  import Failed from "./Failed.svelte";
  import { duration, relative } from "./formats.ts";
  import Silent from "./Silent.svelte";
  import Text from "./Text.svelte";

  let { log }: { log: Answer<SlowLog> | null } = $props();
</script>

<section data-slow>
  <h2>{t("overview.slow")}</h2>
  {#if log?.ok === false}
    <Failed failure={log.failure} />
  {:else if log !== null}
    <Silent names={log.value.silent} />
    {#if log.value.commands.length === 0}
      <p class="m">{t("overview.noSlow")}</p>
    {:else}
      <table class="words">
        <thead><tr><th>{t("overview.when")}</th><th class="r">{t("overview.took")}</th><th>{t("overview.node")}</th><th>{t("overview.command")}</th><th>{t("overview.client")}</th></tr></thead>
        <tbody>
          {#each log.value.commands as { age_ms, took_us, node, words, client }, index (index)}
            <tr>
              <td>{relative(-age_ms)}</td>
              <td class="r">{duration(took_us)}</td>
              <td>{node}</td>
              <td>{#each words as word, place (place)}<span><Text {word} /></span>{/each}</td>
              <td class="m">{client ?? "–"}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    {/if}
  {/if}
</section>

<style>
  @media (min-width: 700px) {
    td:not(:nth-child(4)) {
      white-space: nowrap;
    }
  }
  span {
    margin-right: 6px;
  }
</style>
