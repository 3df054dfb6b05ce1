<!-- The hash tree of one partition, compared with another owner's: the root, its branches, and the leaves of one branch. -->
<script lang="ts">
  import type { TreePicture } from "kvorum";
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { nameIn } from "../names.ts";

  let { tree, node }: { tree: TreePicture; node: number } = $props();
  const { scene } = useView();
  /** Room at the left for the names of the levels. */
  const LEFT = 62;
  const [ROOT_Y, BRANCH_Y, LEAF_Y, CELL] = [4, 42, 80, 12];
  /** The last digits of a root are shown, because the first ones of a small sum are zeros. */
  const DIGITS = 6;
  let width = $state(0);
  const pitch = $derived((width - LEFT) / tree.branches.length);
  const xOf = (index: number): number => LEFT + (index + 0.5) * pitch;
  const middle = $derived((LEFT + width) / 2);
  const differs = $derived(tree.root !== tree.otherRoot);
  const [own, other] = $derived([nameIn(scene, node), nameIn(scene, tree.other)]);
  const levels = $derived([
    { name: "branches", states: tree.branches, y: BRANCH_Y, parentX: middle, parentY: ROOT_Y },
    { name: "leaves", states: tree.leaves, y: LEAF_Y, parentX: xOf(tree.branch), parentY: BRANCH_Y },
  ] as const);
  const path = $derived({ branch: tree.branch + 1, leaf: tree.leaves.indexOf("differs") + 1 });
</script>

<section data-tree={differs ? "differs" : "same"} bind:clientWidth={width}>
  <h2>{t("tree.title", { partition: tree.partition })}<span class="end">{t("tree.nodes", { own, other })}</span></h2>
  <svg width="100%" height={LEAF_Y + CELL + 4} role="img" aria-label={t("tree.label")}>
    {#if width > 2 * LEFT}
      {#each levels as { name, states, y, parentX, parentY } (name)}
        <text y={y + 10}>{t(`tree.${name}`)}</text>
        <!-- What differs is drawn last, so that it lies on top. -->
        {#each ["empty", "same", "differs"] as layer (layer)}
          {#each states as state, index (index)}
            {#if state === layer}
              {const grow = $derived(state === "differs" ? 3 : 0)}
              <g class={state} data-level={name}>
                <path d="M{parentX} {parentY + CELL}V{y - 13}H{xOf(index)}V{y}" />
                <rect x={xOf(index) - pitch / 2 + 1.5} y={y - grow} width={Math.max(1, pitch - 3)} height={CELL + 2 * grow} />
              </g>
            {/if}
          {/each}
        {/each}
      {/each}
      <text y={ROOT_Y + 10}>{t("tree.root")}</text>
      <text class="hash" x={middle - 16} y={ROOT_Y + 10} text-anchor="end">{own}: {tree.root.slice(-DIGITS)}</text>
      <text class="hash" x={middle + 16} y={ROOT_Y + 10}>{other}: {tree.otherRoot.slice(-DIGITS)}</text>
      <g class={differs ? "differs" : "same"} transform="translate({middle} {ROOT_Y + CELL / 2})">
        <circle r="9" />
        <path class="sign" d="M-4.5-2h9M-4.5 2h9{differs ? "M2.5-5l-5 10" : ""}" />
      </g>
    {/if}
  </svg>
  <p class="t12 m">{differs ? t("tree.differs", path) : t("tree.same")}</p>
</section>

<style>
  svg {
    display: block;
    margin: 4px 0;
  }
  text {
    font-size: 12px;
    fill: var(--muted);
  }
  .hash {
    fill: var(--ink);
  }
  path {
    fill: none;
  }
  .empty {
    stroke: var(--hair);
    fill: none;
  }
  .same {
    stroke: var(--muted);
    fill: var(--muted);
  }
  .differs {
    stroke: var(--conflict);
    fill: var(--conflict);
    stroke-width: 2;
  }
  .sign {
    stroke: var(--bg);
    stroke-width: 1.5;
  }
</style>
