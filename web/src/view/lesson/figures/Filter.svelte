<!-- The bits of a small Bloom filter, and those that three keys pick. -->
<script lang="ts">
  import type { SmallFilter } from "../../../model/lessons/filter.ts";
  import { w } from "../text.svelte.ts";

  let { filter, isAsked }: { filter: SmallFilter; isAsked: boolean } = $props();
  const rows = $derived([
    { probe: filter.stored[0], text: "filterStored", role: "owner" } as const,
    ...(isAsked ? ([{ probe: filter.absent, text: "filterNo", role: "ink" }, { probe: filter.falsePositive, text: "filterFooled", role: "conflict" }] as const) : []),
  ]);
</script>

<div class="filter" data-figure="filter">
  <div class="m">{w("filterModel", { bits: filter.bits.length, keys: filter.stored.length })}</div>
  {#each rows as { probe, text, role } (text)}
    {#if probe !== undefined}
      <div>
        <div class="b c-{role}">{w(text, { key: probe.key })}</div>
        <div class="bits c-{role}" role="img" aria-label={w("filterBits", { bits: probe.bits.map((bit) => (filter.bits[bit] === true ? 1 : 0)).join(", ") })}>
          {#each filter.bits as isSet, bit (bit)}<span class={{ set: isSet, picked: probe.bits.includes(bit) }}>{isSet ? 1 : 0}</span>{/each}
        </div>
      </div>
    {/if}
  {/each}
</div>

<style>
  .filter {
    width: min(100%, 42em);
    align-self: center;
    display: grid;
    gap: 0.9em;
  }
  .bits {
    display: flex;
    gap: 1px;
    margin-top: 0.3em;
  }
  span {
    flex: 1;
    line-height: 2;
    text-align: center;
    color: var(--muted);
    border: 1px solid var(--hair);
  }
  .set {
    background: var(--beyond);
    color: var(--ink);
  }
  .picked {
    color: inherit;
    font-weight: 700;
    border-color: currentColor;
    outline: 2px solid;
    z-index: 1;
  }
  .picked.set {
    background: var(--raised);
  }
</style>
