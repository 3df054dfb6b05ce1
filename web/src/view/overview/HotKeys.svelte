<!-- The keys of a database that get the most commands. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import type { Keys } from "../../model/overview/keys.svelte.ts";
  import Failed from "./Failed.svelte";
  import { rounded } from "./formats.ts";
  import KeyLink from "./KeyLink.svelte";
  import Silent from "./Silent.svelte";
  import Text from "./Text.svelte";

  let { keys }: { keys: Keys } = $props();
  const hot = $derived(keys.hot);
  const database = $derived(keys.address.database);

  $effect(() => keys.watchHot(database));
</script>

<section data-hot>
  <h2>{t("keys.hot")}<span class="end">{t("keys.hotNote")}</span></h2>
  {#if hot?.ok === false}
    <Failed failure={hot.failure} />
  {:else if hot !== null}
    <Silent names={hot.value.silent} />
    {#if hot.value.keys.length === 0}
      <p class="m">{t("keys.noHot")}</p>
    {:else}
      <table>
        <thead><tr><th>{t("keys.key")}</th><th class="r">{t("keys.perSecond")}</th></tr></thead>
        <tbody>
          {#each hot.value.keys as { key, is_prefix, per_second }, index (index)}
            <tr><td>{#if is_prefix}<Text word={key} />…{:else}<KeyLink {keys} {key} />{/if}</td><td class="r">≈ {rounded(per_second)}</td></tr>
          {/each}
        </tbody>
      </table>
    {/if}
  {/if}
</section>
