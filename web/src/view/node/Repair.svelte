<!-- Partitions held, those whose tree differs from another owner's, and the hints kept for others. -->
<script lang="ts">
  import type { HintPicture, NodePicture } from "kvorum";
  import { t, tn } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { repairCells } from "../geometry/inside.ts";
  import { nameIn } from "../names.ts";

  let { node, width }: { node: NodePicture; width: number } = $props();
  const { scene } = useView();
  const HINTS_SHOWN = 4;
  const wordsOf = (hint: HintPicture): string => tn("inside.hintRow", hint.count, { partition: hint.partition, node: nameIn(scene, hint.target) });
  const held = $derived(node.hints.reduce((sum, hint) => sum + hint.count, 0));
  const cells = $derived(repairCells(node.repair, width));
  const differing = $derived(node.repair.filter((one) => one.differs));
  const roots = $derived(
    differing.length === 0 ? t("inside.agree") : tn("inside.differ", differing.length, { partitions: String(differing[0]?.partition ?? "") }),
  );
</script>

<section>
  <h2>{t("inside.repair")}<span class="end">{tn("inside.hints", held, { roots })}</span></h2>
  <svg {width} height="16" role="img" aria-label={t("inside.repairLabel", { differing: differing.length, total: node.repair.length })}>
    {#each cells as cell (cell.partition)}
      <rect x={cell.x} y="3" width={cell.width} height="10" fill={cell.differs ? "none" : "var(--band)"} stroke={cell.differs ? "var(--conflict)" : "var(--hair)"} stroke-width={cell.differs ? 1.8 : 1} />
      {#if cell.moving}<rect x={cell.x} y="3" width={cell.width / 2} height="10" fill="var(--muted)" />{/if}
      {#if cell.differs && cell.width > 9}
        {const middle = $derived(cell.x + cell.width / 2)}
        <path d="M{cell.x + 3.5} 6H{cell.x + cell.width - 3.5}M{cell.x + 3.5} 10H{cell.x + cell.width - 3.5}M{middle + 2.5} 3.5L{middle - 2.5} 12.5" stroke="var(--conflict)" stroke-width="1.2" />
      {/if}
    {/each}
  </svg>
  {#if node.hints.length > 0}
    <ul class="t12 m hints" aria-label={t("inside.hintsTitle")}>
      {#each node.hints.slice(0, HINTS_SHOWN) as hint, index (index)}
        <li>{wordsOf(hint)}</li>
      {/each}
      {#if node.hints.length > HINTS_SHOWN}<li>{t("inside.moreHints", { count: node.hints.slice(HINTS_SHOWN).reduce((sum, hint) => sum + hint.count, 0) })}</li>{/if}
    </ul>
  {/if}
</section>

<style>
  .hints {
    margin-top: 4px;
    display: flex;
    flex-wrap: wrap;
    gap: 2px 16px;
  }
</style>
