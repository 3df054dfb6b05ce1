<!--
  The database that the ring shows, and its hottest partitions. Each leads to
  the Load view.
-->
<script lang="ts">
  import { list, number } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/later.ts";
  import { loadHashOf } from "../../model/overview/load-address.ts";
  import { useView } from "../context.ts";
  import { hasSlots } from "../kinds.ts";
  import { namesIn } from "../names.ts";

  const SHOWN_COUNT = 3;
  const { scene, actions } = useView();
  const heat = $derived(scene.live?.heat ?? []);
  const total = $derived(heat.reduce((sum, { rate }) => sum + rate, 0));
  const hottest = $derived(
    hasSlots(scene)
      ? heat.slice(0, SHOWN_COUNT).filter(({ rate }) => rate >= total / 100)
      : [],
  );
  const databases = $derived(scene.live?.databases ?? []);
</script>

{#if databases.length > 0}
  <section data-hottest>
    <label class="t12">
      <span class="m">{t("live.database")}</span>
      <select
        class="field-in"
        value={scene.selectedDatabase}
        onchange={(event) =>
          actions.selectDatabase(Number(event.currentTarget.value))}
      >
        {#each databases as { id } (id)}<option value={id}>{id}</option>{/each}
      </select>
    </label>
    {#if hottest.length > 0}
      <ul class="t12" aria-label={t("live.hottest")}>
        {#each hottest as { partition, rate } (partition)}
          {const hash = $derived(
            loadHashOf({
              database: scene.selectedDatabase,
              measure: "requests",
              partition,
            }),
          )}
          <li>
            <a href="//{scene.live?.address}/overview.html{hash}">
              {t("live.partition", { partition: String(partition) })}
            </a>
            <span class="m grow">
              {list(namesIn(scene, scene.picture?.owners[partition] ?? []))}
            </span>
            <b class="b c-fourth">
              {number(Math.round((100 * rate) / total))} %
            </b>
          </li>
        {/each}
      </ul>
    {/if}
  </section>
{/if}

<style>
  label,
  li {
    display: flex;
    align-items: baseline;
    gap: 8px;
  }
  select {
    appearance: auto;
  }
  a,
  b {
    white-space: nowrap;
  }
  a {
    padding: 4px 0;
    color: inherit;
  }
  span {
    overflow-wrap: anywhere;
  }
</style>
