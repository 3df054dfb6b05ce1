<!-- The stage in words: every node and every message in flight, for who reads rather than looks. -->
<script lang="ts">
  import { number } from "../../messages/index.svelte.ts";
  import { lookUp, t } from "../../messages/later.ts";
  import { chooseNode, followRequest } from "../choose.ts";
  import { useView } from "../context.ts";
  import { clock, nameIn, size, stateName } from "../names.ts";
  import { ui } from "../ui.svelte.ts";

  const view = useView();
  const { scene } = view;
  const MESSAGES_MAX = 200;
  const nodes = $derived(scene.picture?.nodes ?? []);
  const flights = $derived(scene.flights.slice(0, MESSAGES_MAX));
</script>

<!-- svelte-ignore a11y_no_noninteractive_tabindex -->
<div class="tables" role="region" aria-label={t("stage.asTable")} tabindex="0">
  <button type="button" class="ul" aria-keyshortcuts="T" onclick={() => (ui.isTable = false)}>{t("stage.asRing")}</button>
  <table class="t12">
    <caption class="b t13">{t("table.nodes")}</caption>
    <thead>
      <tr>
        {#each ["table.node", "table.state", "table.partitions", "table.keys", "table.hints", "table.memtable"] as const as key, index (key)}<th scope="col" class={{ r: index > 1 }}>{t(key)}</th>{/each}
      </tr>
    </thead>
    <tbody>
      {#each nodes as node, index (node.name)}
        <tr class={{ on: scene.selectedNode === index }}>
          <th scope="row"><button type="button" class="ul b" aria-pressed={scene.selectedNode === index} onclick={() => chooseNode(view, index)}>{nameIn(scene, index)}</button></th>
          <td>{stateName(node)}</td>
          <td class="r">{number(node.partitions)}</td>
          <td class="r">{number(node.keys)}</td>
          <td class="r">{number(node.hints)}</td>
          <td class="r">{size(node.memtableBytes)}</td>
        </tr>
      {/each}
    </tbody>
  </table>
  <table class="t12">
    <caption class="b t13">{t("table.messages")}</caption>
    <thead>
      <tr>
        {#each ["table.what", "table.from", "table.to", "table.arrives"] as const as key, index (key)}<th scope="col" class={{ r: index > 2 }}>{t(key)}</th>{/each}
      </tr>
    </thead>
    <tbody>
      {#each flights as flight (flight.id)}
        <tr>
          <th scope="row">
            {#if flight.request !== null}
              {const request = $derived(flight.request)}
              <button type="button" class="ul" onclick={() => followRequest(view, request)}>{lookUp(flight.label, "flight.other")} #{flight.request}</button>
            {:else}{lookUp(flight.label, "flight.other")}{/if}
          </th>
          <td>{nameIn(scene, flight.from)}</td>
          <td>{nameIn(scene, flight.to)}</td>
          <td class="r">{flight.fate === "arrives" ? clock(flight.arrivesUs) : t("table.never")}</td>
        </tr>
      {:else}
        <tr><td colspan="4" class="m">{t("table.none")}</td></tr>
      {/each}
    </tbody>
  </table>
</div>

<style>
  .tables {
    position: absolute;
    inset: 52px 0 0;
    overflow: auto;
    padding: 16px 24px;
  }
  .tables:focus-visible {
    outline-offset: -2px;
  }
  table {
    width: 100%;
    border-collapse: collapse;
    margin-top: 18px;
  }
  caption {
    text-align: left;
    padding-bottom: 6px;
  }
  th,
  td {
    text-align: left;
    font-weight: 400;
    border-top: 1px solid var(--hair);
    min-height: 26px;
    padding: 4px 8px 4px 0;
  }
  thead th {
    color: var(--muted);
    border-color: var(--hair);
  }
  .r {
    text-align: right;
  }
  .on {
    background: var(--band);
  }
  th button.b {
    border: 0;
    text-decoration: underline var(--edge);
    text-underline-offset: 4px;
  }
  button {
    min-width: 24px;
  }
</style>
