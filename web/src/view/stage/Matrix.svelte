<!-- Who suspects whom: rows suspect, columns are suspected; the sentence below names the reporters. -->
<script lang="ts">
  import { list, t, tn } from "../../messages/index.svelte.ts";
  import { useView } from "../context.ts";
  import { textWidth } from "../geometry/measured.svelte.ts";
  import { matrixCell } from "../geometry/stage.ts";
  import { isDown, nameIn, namesIn } from "../names.ts";
  import { sidesOf } from "../standing.ts";
  import Icon from "../parts/Icon.svelte";

  let { room = null }: {
    /** For the sentences, beside the ring. */
    room?: { width: number; lines: number } | null;
  } = $props();
  const { scene } = useView();
  const nodes = $derived(scene.picture?.nodes ?? []);
  const own = $derived(new Map((scene.picture?.suspicions ?? []).map((one) => [`${String(one.by)} ${String(one.of)}`, one.own])));
  const sides = $derived(scene.picture === null || scene.picture.cuts.length === 0 ? [] : sidesOf(scene.picture));
  const accused = $derived(new Set((scene.picture?.suspicions ?? []).map((one) => one.of)));
  const sentences = $derived.by(() => {
    // One sentence for all that the same nodes have reported.
    const groups: { reporters: readonly number[]; isDown: boolean; accused: number[] }[] = [];
    nodes.forEach((node, index) => {
      if (node.reporters.length === 0 || node.state === "up") {
        return;
      }
      const isDown = node.state !== "suspect";
      const group = groups.find((one) => one.isDown === isDown && one.reporters.join() === node.reporters.join());
      if (group === undefined) {
        groups.push({ reporters: node.reporters, isDown, accused: [index] });
      } else {
        group.accused.push(index);
      }
    });
    return groups.map(({ reporters, isDown: isSure, accused: who }) =>
      whole(tn(isSure ? "matrix.down" : "matrix.suspect", who.length, { node: list(namesIn(scene, who)), reporters: list(namesIn(scene, reporters)) })),
    );
  });

  /** What stands in brackets goes to a line of its own rather than over two, if it fits. */
  function whole(sentence: string): string {
    return sentence.replace(/\([^)]*\)/, (part) => (room !== null && textWidth(part, 12, 500) > room.width ? part : part.replaceAll(" ", "\u00a0")));
  }

  function cell(by: number, of: number): "itself" | "own" | "heard" | "alive" | "silent" {
    if (by === of) {
      return "itself";
    }
    const suspicion = own.get(`${String(by)} ${String(of)}`);
    if (suspicion !== undefined) {
      return suspicion ? "own" : "heard";
    }
    return isDown(nodes[by]?.state) ? "silent" : "alive";
  }
</script>

<table style:--cell={room === null ? undefined : `${String(matrixCell(nodes.length))}px`}>
  <caption class="t12 b">{t("matrix.title")}</caption>
  <thead>
    <tr>
      <td></td>
      {#each nodes as node, of (node.name)}
        <th scope="col" class="t11 {accused.has(of) ? 'w7 c-down' : 'm'}">{nameIn(scene, of)}</th>
      {/each}
    </tr>
  </thead>
  <tbody>
    {#each nodes as row, by (row.name)}
      <tr>
        <th scope="row" class="t11 m">{nameIn(scene, by)}</th>
        {#each nodes as column, of (column.name)}
          {const what = $derived(cell(by, of))}
          <td>
            {#if what === "own"}
              <Icon name="down" role="down" size={14} /><span class="hidden-text">{t("matrix.own")}</span>
            {:else if what === "heard"}
              <svg width="9" height="9" viewBox="-4.5 -4.5 9 9" aria-hidden="true"><circle r="3.6" fill="none" stroke="var(--down)" stroke-width="1.4" /></svg>
              <span class="hidden-text">{t("matrix.heard")}</span>
            {:else if what !== "silent"}
              <svg width="5" height="3" viewBox="-2.5 -1.5 5 3" aria-hidden="true">
                {#if what === "alive"}<circle r="1.3" fill="var(--quiet)" />{:else}<path d="M-2.5 0H2.5" stroke="var(--rule)" />{/if}
              </svg>
              <span class="hidden-text">{t(what === "alive" ? "matrix.alive" : "matrix.itself")}</span>
            {/if}
          </td>
        {/each}
      </tr>
    {/each}
  </tbody>
</table>
{#if sides.length > 1}
  <div class="said sides t12 w5" style:width={room === null ? undefined : `${room.width}px`}>{t("matrix.sides", { one: namesIn(scene, sides[0] ?? []).join(" "), other: sides.slice(1).map((side) => namesIn(scene, side).join(" ")).join(" | ") })}</div>
{:else if sentences.length > 0}
  <!-- What does not fit says that there is more; the crosses above say the same. -->
  <div class={["said t12 w5 c-down", { short: room !== null }]} style:width={room === null ? undefined : `${room.width}px`} style:--lines={room?.lines} title={room === null ? undefined : sentences.join("\n")}>
    {#each sentences as sentence (sentence)}<p>{sentence}</p>{/each}
  </div>
{:else if nodes.some((node) => !isDown(node.state))}
  <p class="said t12 m">{t("matrix.calm")}</p>
{/if}

<style>
  table {
    border-collapse: collapse;
    position: relative;
  }
  caption {
    text-align: left;
    white-space: nowrap;
    padding-bottom: 2px;
  }
  th {
    font-weight: 400;
    text-align: left;
    min-width: var(--cell, 17px);
    height: var(--cell, 17px);
    line-height: var(--cell, 17px);
  }
  thead th {
    text-align: center;
  }
  th.w7 {
    font-weight: 700;
  }
  tbody th {
    width: 18px;
    padding-left: 2px;
  }
  td {
    width: var(--cell, 17px);
    height: var(--cell, 17px);
    line-height: 0;
    position: relative;
  }
  td :global(svg) {
    margin: 0 auto;
  }
  .said {
    line-height: 17px;
    margin-top: 6px;
  }
  .sides {
    white-space: pre-line;
  }
  .said p + p {
    margin-top: 2px;
  }
  .short {
    display: -webkit-box;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: var(--lines);
    line-clamp: var(--lines);
    overflow: hidden;
  }
</style>
