<!--
  A table of partitions or nodes: the size of each, its heat over time, and its
  load now.
-->
<script lang="ts" generics="Row extends HeatRow">
  import type { Snippet } from "svelte";
  import { number } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/overview.ts";
  import type { HeatRow, Measure } from "../../model/overview/heat.ts";
  import { size } from "../names.ts";
  import { load } from "./formats.ts";
  import HeatStrip from "./HeatStrip.svelte";

  interface Props {
    title: string;
    rows: readonly Row[];
    measure: Measure;
    /** A row keeps its elements, and so the focus, when its rank changes. */
    idOf: (row: Row) => string;
    selected?: string;
    name: Snippet<[Row]>;
  }

  let { title, rows, measure, idOf, selected, name }: Props = $props();
</script>

<table>
  <thead>
    <tr>
      <th>{title}</th>
      <th class="r keys">{t("overview.keys")}</th>
      <th class="r">{t("overview.size")}</th>
      <th class="strip">
        <span>{t("overview.ago", { minutes: 5 })}</span><span>
          {t("overview.now")}
        </span>
      </th>
      <th class="r">{t("load.recent")}</th>
      <th class="r">{t("load.share")}</th>
    </tr>
  </thead>
  <tbody>
    {#each rows as row (idOf(row))}
      <tr class={{ selected: idOf(row) === selected }} data-row={idOf(row)}>
        <th scope="row">{@render name(row)}</th>
        <td class="r keys">{row.keys === null ? "–" : number(row.keys)}</td>
        <td class="r">{row.bytes === null ? "–" : size(row.bytes)}</td>
        <td class="strip"><HeatStrip levels={row.levels} /></td>
        <td class="r">{load(measure, row.rate)}</td>
        <td class={["r", row.share < 0.01 ? "m" : "b"]}>
          {row.share > 0 && row.share < 0.01
            ? "< 1"
            : number(Math.round(100 * row.share))} %
        </td>
      </tr>
    {/each}
  </tbody>
</table>

<style>
  tr {
    position: relative;
    display: grid;
    grid-template-columns: minmax(0, 11em) 6em 6em minmax(0, 1fr) 7em 4em;
    border-top: 1px solid var(--hair);
  }
  table tr > * {
    padding-right: 12px;
    border-top: 0;
  }
  tbody th {
    font-weight: 400;
    overflow-wrap: anywhere;
  }
  table tr > .strip {
    padding-left: 8px;
  }
  th.strip {
    display: flex;
    justify-content: space-between;
  }
  .selected {
    background: var(--raised);
    box-shadow:
      -8px 0 var(--raised),
      -11px 0 var(--ink);
  }
  @media (max-width: 700px) {
    tr {
      grid-template-columns: minmax(0, 1fr) 5.5em 6.5em 3.75em;
    }
    .keys {
      display: none;
    }
    table tr > .strip {
      grid-area: 2 / 1 / auto / -1;
      padding: 0 0 6px;
    }
  }
</style>
