<!-- The largest keys that a search of one partition has found so far. -->
<script lang="ts">
  import { t, tn } from "../../messages/overview.ts";
  import type { Largest } from "../../model/overview/largest.svelte.ts";
  import { size } from "../names.ts";
  import Failed from "./Failed.svelte";
  import KeyAddress from "./KeyAddress.svelte";

  let { largest, database }: { largest: Largest; database: number } = $props();
</script>

<section data-largest>
  <h2>
    {t("load.largest")}<span class="end">
      {t("keys.progress", { percent: Math.floor(100 * largest.progress) })}
    </span>
  </h2>
  {#if largest.keys.length > 0}
    <table>
      <thead>
        <tr>
          <th>{t("keys.key")}</th><th>{t("keys.type")}</th><th class="r">
            {t("keys.size")}
          </th>
        </tr>
      </thead>
      <tbody>
        {#each largest.keys as { key, type, length, bytes }, index (index)}
          <tr>
            <td><KeyAddress {database} {key} /></td>
            <td class="m">
              <span lang="en">{type}</span>{type === "string"
                ? ""
                : `, ${tn("keys.elements", length)}`}
            </td>
            <td class="r">{size(bytes)}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  {:else if largest.isComplete}
    <p class="m">{t("load.noKeys")}</p>
  {/if}
  {#if largest.failure !== null}<Failed failure={largest.failure} />{/if}
  {#if !largest.isComplete && largest.failure?.kind !== "forbidden"}
    <p class="controls">
      <button
        type="button"
        class="ul"
        aria-disabled={largest.isRunning}
        onclick={() => void largest.findMore()}
      >
        {t(largest.isRunning ? "keys.searching" : "keys.more")}
      </button>
    </p>
  {/if}
</section>
