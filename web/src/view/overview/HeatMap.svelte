<!--
  The busiest or largest partitions of a database against time, and then the
  same load by node.
-->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import {
    type Heat,
    LEVEL_COUNT,
    type Order,
    heatTable,
  } from "../../model/overview/heat.ts";
  import {
    type LoadAddress,
    loadHashOf,
  } from "../../model/overview/load-address.ts";
  import { load } from "./formats.ts";
  import HeatRows from "./HeatRows.svelte";
  import HeatStrip from "./HeatStrip.svelte";
  import Silent from "./Silent.svelte";

  let {
    heat,
    address,
    order,
  }: { heat: Heat; address: LoadAddress; order: Order } = $props();
  const FIRST_COUNT = 8;
  const LEVELS = Array.from({ length: LEVEL_COUNT }, (_, index) => index + 1);
  let count = $state(FIRST_COUNT);
  const { measure, partition: selected } = $derived(address);
  const { partitions, rest, nodes, rate, peak } = $derived(
    heatTable(heat, order, count, selected),
  );
</script>

<section data-heat>
  <h2>
    {t("load.partitions")}<span class="end">
      {t("load.total", { rate: load(measure, rate) })}
    </span>
  </h2>
  <Silent names={heat.silent} />
  <HeatRows
    title={t("load.partitionAndOwners")}
    rows={rest === null ? partitions : [...partitions, rest]}
    {measure}
    idOf={(row) => ("partition" in row ? String(row.partition) : "rest")}
    selected={String(selected)}
  >
    {#snippet name(row)}
      {#if "partition" in row}
        <a
          class="b"
          href={loadHashOf({ ...address, partition: row.partition })}
          aria-label={t("load.partition", { partition: String(row.partition) })}
          aria-current={row.partition === selected ? "true" : undefined}
        >
          {row.partition}
        </a>
        <span class="m">{row.owners.join(", ")}</span>
      {:else}
        <span class="m">{t("load.rest", { count: row.count })}</span>
      {/if}
    {/snippet}
  </HeatRows>
  <p class="controls t12 m">
    <span class="scale">
      0<span><HeatStrip levels={LEVELS} stepCount={LEVEL_COUNT} /></span>{load(
        measure,
        peak,
      )}
    </span>
    {#if rest !== null}<button
        type="button"
        class="ul"
        onclick={() => (count *= 4)}
      >
        {t("load.more")}
      </button>{/if}
    {#if count > FIRST_COUNT}<button
        type="button"
        class="ul"
        onclick={() => (count = FIRST_COUNT)}
      >
        {t("load.fewer")}
      </button>{/if}
  </p>
</section>
<section data-heat-nodes>
  <h2>{t("load.nodes")}<span class="end">{t("load.nodesNote")}</span></h2>
  <HeatRows
    title={t("overview.node")}
    rows={nodes}
    {measure}
    idOf={({ name }) => name}
  >
    {#snippet name(row)}<span class="b">{row.name}</span>{/snippet}
  </HeatRows>
  <p class="m t12">{t("load.whoCounts")}</p>
</section>

<style>
  a {
    display: inline-block;
    min-width: 2.75em;
    min-height: 24px;
  }
  /* A click anywhere in a row selects its partition. */
  a::after {
    position: absolute;
    inset: 0;
    content: "";
  }
  .scale {
    display: flex;
    align-items: center;
    gap: 6px;
  }
  .scale > span {
    width: 96px;
  }
  button {
    min-height: 24px;
  }
</style>
