<!-- A row for each database that has keys, with the size of one copy. -->
<script lang="ts">
  import { list, number } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/overview.ts";
  import type { ClusterStatus } from "../../model/overview/overview.svelte.ts";
  import { size } from "../names.ts";

  let { sizes }: { sizes: NonNullable<ClusterStatus["sizes"]> } = $props();
  const used = $derived(sizes.filter(([, { keys }]) => keys > 0));
</script>

{#if used.length > 0}
  <section>
    <h2 id="databases">{t("overview.databases")}</h2>
    <!-- A keyboard must be able to scroll it on a phone. -->
    <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
    <div class="scroller" role="group" aria-labelledby="databases" tabindex="0">
      <table>
        <thead>
          <tr>
            <th>{t("keys.database")}</th>
            <th class="r">{t("overview.keys")}</th>
            <th class="r">{t("overview.size")}</th>
            <th>{t("overview.owners")}</th>
          </tr>
        </thead>
        <tbody>
          {#each used as [id, { keys, bytes, nodes }] (id)}
            <tr data-database={id}>
              <th scope="row" class="b">{id}</th>
              <td class="r">{number(keys)}</td>
              <td class="r">{bytes === null ? "–" : size(bytes)}</td>
              <td>{nodes === undefined ? "–" : list(nodes)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  </section>
{/if}
