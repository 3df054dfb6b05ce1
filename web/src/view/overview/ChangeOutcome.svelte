<!-- Whether the last change of a key was done, was not done, or may have been. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { Changed } from "../../model/overview/keys.svelte.ts";
  import Text from "./Text.svelte";

  let { changed }: { changed: Changed | null } = $props();
  const ROLES = { done: "owner", unchanged: "muted", notDone: "down", unknown: "hint" } as const;
</script>

<div role="status">
  {#if changed !== null}
    {const { key, kind, outcome } = $derived(changed)}
    <p class="words c-{outcome === null ? 'muted' : ROLES[outcome.kind]}" data-outcome={outcome?.kind}>
      <span class="c-ink"><Text word={key} /></span><br />
      {#if outcome === null}
        {t("overview.loading")}
      {:else if "message" in outcome}
        <b class="b">{t(`keys.${outcome.kind}`)}</b> <span class="c-ink" lang="en">{outcome.message}</span>
      {:else}
        <b class="b">{t(outcome.kind === "done" ? `keys.${kind}.done` : kind === "persist" ? "keys.noExpiry" : "keys.noKey")}</b>
      {/if}
    </p>
  {/if}
</div>

<style>
  p {
    margin-top: 16px;
    padding-left: 12px;
    border-left: 3px solid;
  }
</style>
