<!--
  Where the load of a database is: its heat on one side, and its hottest keys or
  one partition on the other.
-->
<script lang="ts">
  import { untrack } from "svelte";
  import { t } from "../../messages/overview.ts";
  import { MEASURES, type Order } from "../../model/overview/heat.ts";
  import {
    type LoadAddress,
    loadAddressOf,
    loadHashOf,
  } from "../../model/overview/load-address.ts";
  import type { Load } from "../../model/overview/load.svelte.ts";
  import type { ClusterStatus } from "../../model/overview/overview.svelte.ts";
  import DatabaseChoice from "./DatabaseChoice.svelte";
  import Failed from "./Failed.svelte";
  import HeatMap from "./HeatMap.svelte";
  import HotKeys from "./HotKeys.svelte";
  import LargestKeys from "./LargestKeys.svelte";
  import SlowCommands from "./SlowCommands.svelte";

  let {
    load,
    hash,
    databases,
  }: { load: Load; hash: string; databases: ClusterStatus["databases"] } =
    $props();
  const address = $derived(loadAddressOf(hash));
  const { database, measure, partition } = $derived(address);
  const owners = $derived(
    load.heat?.ok === true
      ? load.heat.value.partitions.find((row) => row.partition === partition)
          ?.owners
      : undefined,
  );
  let order = $state<Order>("load");
  let side = $state<HTMLElement>();

  $effect(() => load.watchHeat(database, measure));
  $effect(() => {
    const place = [database, partition] as const;
    return untrack(() => load.watchKeys(...place));
  });
  $effect(() => {
    if (partition === null) return;
    side?.focus({ preventScroll: true });
    side?.firstElementChild?.scrollIntoView({ block: "nearest" });
  });

  function go(change: Partial<LoadAddress>): void {
    location.hash = loadHashOf({ ...address, ...change });
  }
</script>

<h1 class="hidden-text">{t("nav.load")}</h1>
<div class="controls choices">
  <DatabaseChoice
    {database}
    {databases}
    onchoose={(database) => go({ database, partition: null })}
  />
  <label>
    <span class="m">{t("load.measure")}</span>
    <select
      class="field-in"
      value={measure}
      onchange={(event) =>
        go({ measure: MEASURES[event.currentTarget.selectedIndex] ?? measure })}
    >
      {#each MEASURES as one (one)}<option value={one}>
          {t(`load.${one}`)}
        </option>{/each}
    </select>
  </label>
  <label>
    <span class="m">{t("load.order")}</span>
    <select class="field-in" bind:value={order}>
      <option value="load">{t("load.busiest")}</option>
      <option value="size">{t("load.fullest")}</option>
    </select>
  </label>
</div>
<div class="sides">
  <div>
    {#if load.heat?.ok === false}
      <section><Failed failure={load.heat.failure} /></section>
    {:else if load.heat !== null}
      <HeatMap heat={load.heat.value} {address} {order} />
    {/if}
  </div>
  <div class="side" tabindex="-1" bind:this={side}>
    {#if partition !== null}
      <div class="controls title" data-partition={partition}>
        <h2 class="t20">
          {t("load.partition", { partition: String(partition) })}
        </h2>
        {#if owners !== undefined}<span class="words">
            {t("load.owners", { names: owners.join(", ") })}
          </span>{/if}
        <a class="m t12" href={loadHashOf({ ...address, partition: null })}>
          {t("load.whole")}
        </a>
      </div>
    {/if}
    <HotKeys hot={load.hot} {address} />
    {#if load.largest !== null}
      <LargestKeys largest={load.largest} {database} />
      <SlowCommands log={load.slow} isOfPartition />
    {/if}
  </div>
</div>

<style>
  .choices {
    gap: 10px 24px;
    margin: 0;
  }
  label {
    display: flex;
    align-items: center;
    gap: 8px;
    white-space: nowrap;
  }
  select {
    appearance: auto;
  }
  .side {
    outline: none;
  }
  .side .title {
    align-items: baseline;
    margin: 20px 0 0;
    scroll-margin-bottom: 60vh;
  }
  .title a {
    padding: 4px 0;
  }
  @media (min-width: 1100px) {
    .sides {
      display: grid;
      grid-template-columns: minmax(0, 2fr) minmax(0, 1fr);
      gap: 0 40px;
    }
  }
</style>
