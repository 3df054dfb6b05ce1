<!--
  The hash tree of one partition, compared with another owner's. The comparison
  descends from the root along what differs.
-->
<script lang="ts">
  import type { TreePicture } from "kvorum";
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { childrenAround, leafOf } from "../geometry/tree.ts";
  import { nameIn } from "../names.ts";

  let { tree, node }: { tree: TreePicture; node: number } = $props();
  const { scene } = useView();
  /** Room at the left for the names of the levels. */
  const LEFT = 56;
  /** Of the root's middle. */
  const TOP = 11;
  /** The widest node, and a gap. */
  const PITCH_MIN = 50;
  /** Half the height of a node. */
  const HALF = 9;
  /**
   * The last digits of a root are shown, because the first ones of a small sum
   * are zeros.
   */
  const DIGITS = 6;
  let width = $state(0);
  const pitch = $derived((width - LEFT) / 5);
  /**
   * Where there is room, the leaves stand closer than the branches, so that
   * they read as the children of one.
   */
  const leafPitch = $derived(
    Math.min(pitch, Math.max(PITCH_MIN, 0.55 * pitch)),
  );
  /** From one level to the next. */
  const drop = $derived(width > 400 ? 58 : 46);
  const differs = $derived(tree.root !== tree.otherRoot);
  const [own, other] = $derived([
    nameIn(scene, node),
    nameIn(scene, tree.other),
  ]);
  const leaf = $derived(leafOf(tree));
  const levels = $derived([
    { name: "branches", children: childrenAround(tree.branches, tree.branch) },
    { name: "leaves", children: childrenAround(tree.leaves, leaf) },
  ] as const);
</script>

{#snippet box(name: string, isDifferent: boolean)}
  {const half = $derived(Math.min(pitch / 2 - 1, 9 + 3.4 * (name.length + 1)))}
  <rect x={-half} y={-HALF} width={2 * half} height={2 * HALF} rx={HALF} />
  <text class="mid-a" y="4">{name} {isDifferent ? "≠" : "="}</text>
{/snippet}

<section data-tree={differs ? "differs" : "same"} bind:clientWidth={width}>
  <h2>
    {t("tree.title", { partition: tree.partition })}
    <span class="end">{t("tree.nodes", { own, other })}</span>
  </h2>
  <svg
    width="100%"
    height={TOP + 2 * drop + HALF + 2}
    role="img"
    aria-label={t("tree.label")}
  >
    {#if width > 2 * LEFT}
      {#each ["root", "branches", "leaves"] as const as name, depth (name)}
        <text class="m" y={TOP + depth * drop + 4}>{t(`tree.${name}`)}</text>
      {/each}
      <g transform="translate({LEFT + 2.5 * pitch} {TOP})">
        <text x="-22" y="4" text-anchor="end">
          {own}: {tree.root.slice(-DIGITS)}
        </text>
        <text x="22" y="4">{other}: {tree.otherRoot.slice(-DIGITS)}</text>
        <g class={["node", { differs }]}>{@render box("", differs)}</g>
        {#each levels as { name, children }, depth (name)}
          {#each children as child (child.place)}
            {const x = $derived(
              child.place * (depth === 0 ? pitch : leafPitch),
            )}
            <g
              class={["node", { differs: child.differs }]}
              data-level={name}
              style:--depth={depth + 1}
              transform="translate({x} {(depth + 1) * drop})"
            >
              <path d="M{-x} {HALF - drop}L0 {-HALF}" />
              {#if child.differs && child.place === 0}<path
                  class="head"
                  d="M-5-19h10l-5 9Z"
                />{/if}
              <!-- The leaves below the other branches are only hinted at. -->
              {#if depth === 0 && child.place !== 0}
                <path class="below" d="M-8 18L0 {HALF}L8 18M0 {HALF}V18" />
              {/if}
              {@render box(child.name, child.differs)}
            </g>
          {/each}
        {/each}
      </g>
    {/if}
  </svg>
  <p class="t12 m">
    {differs
      ? t("tree.differs", { branch: tree.branch + 1, leaf: leaf + 1 })
      : t("tree.same")}
  </p>
</section>

<style>
  svg {
    margin: 2px 0 4px;
    font-size: 12px;
  }
  text.m {
    fill: var(--muted);
  }
  .node {
    font-size: 11px;
  }
  path {
    fill: none;
    stroke: var(--edge);
  }
  .below {
    stroke: var(--rule);
  }
  rect {
    fill: var(--band);
    stroke: var(--edge);
  }
  .differs > * {
    /* The difference shows one level after the other, as the owners find it. */
    animation: compare calc(var(--state-time) * 2)
      calc(var(--depth, 0) * var(--state-time) * 4) backwards;
  }
  .differs path:not(.below),
  .differs rect {
    stroke: var(--conflict);
    stroke-width: 2.5;
  }
  .differs rect,
  .differs .head {
    fill: var(--conflict);
  }
  .differs text {
    fill: var(--on-role);
    font-weight: 700;
  }
  @keyframes compare {
    from {
      opacity: 0.15;
    }
  }
</style>
