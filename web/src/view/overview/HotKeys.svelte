<!--
  The keys of a database, or of one of its partitions, that commands use most.
-->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import {
    type LoadAddress,
    loadHashOf,
  } from "../../model/overview/load-address.ts";
  import type { HotKeys } from "../../model/overview/load.svelte.ts";
  import type { Answer } from "../../model/overview/overview.svelte.ts";
  import Failed from "./Failed.svelte";
  import { rounded } from "./formats.ts";
  import KeyAddress from "./KeyAddress.svelte";
  import Silent from "./Silent.svelte";
  import Text from "./Text.svelte";

  let { hot, address }: { hot: Answer<HotKeys> | null; address: LoadAddress } =
    $props();
  const isWhole = $derived(address.partition === null);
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
        <thead>
          <tr>
            <th>{t("keys.key")}</th>
            {#if isWhole}<th class="r">{t("load.partitionName")}</th>{/if}
            <th class="r">{t("keys.perSecond")}</th>
          </tr>
        </thead>
        <tbody>
          {#each hot.value.keys.slice(0, isWhole ? undefined : 5) as { key, is_prefix, per_second, partition }, index (index)}
            <tr>
              <td>
                {#if is_prefix}<Text word={key} />…{:else}<KeyAddress
                    database={address.database}
                    {key}
                  />{/if}
              </td>
              {#if isWhole}
                <td class="r">
                  <a
                      href={loadHashOf({ ...address, partition })}
                    >
                      {partition}
                    </a>
                </td>
              {/if}
              <td class="r">≈ {rounded(per_second)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    {/if}
  {/if}
</section>

<style>
  a {
    display: inline-block;
    min-width: 24px;
  }
</style>
