<!-- N, R and W as seats: who a write waits for, who a read waits for, and whether they must meet. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { ruleOf } from "../../model/quorum.ts";
  import { useView } from "../context.ts";
  import { seatGap } from "../geometry/stage.ts";
  import { areOwnersAway } from "../standing.ts";

  let { isRoomy = false }: {
    /** For thumbs. */
    isRoomy?: boolean;
  } = $props();
  const { scene, actions, say } = useView();
  /** Of the width of a choice. */
  const half = $derived(isRoomy ? 24 : 20);
  const SEATS_MAX = 7;
  const RULES = ["siblings", "lww", "strong"] as const;
  const keyspace = $derived(scene.picture?.keyspace ?? { n: 3, r: 2, w: 2, resolve: "siblings" as const });
  const rule = $derived(ruleOf(keyspace));
  /** The next request uses the composer's R and W, if it has its own. */
  const space = $derived(scene.mode === "live" || rule === "strong" ? keyspace : { n: keyspace.n, r: scene.draft.r ?? keyspace.r, w: scene.draft.w ?? keyspace.w });
  const gap = $derived(seatGap(space.n));
  const seats = $derived(Math.min(space.n, SEATS_MAX));
  const meets = $derived(space.r + space.w > space.n);
  /** Of a live member, only what the others believe is known. */
  const isLiveMemberMissing = $derived(scene.mode === "live" && scene.picture?.nodes.some(({ state }) => state === "suspect") === true);
  /**
   * Votes of stand-ins may miss those of owners: what R and W promise holds while none is needed. Nobody stands in for the owner
   * of a strong key.
   */
  const isStoodIn = $derived(rule !== "strong" && scene.picture !== null && (areOwnersAway(scene.picture) || isLiveMemberMissing));
  const isHinted = $derived(scene.picture?.nodes.some(({ hints }) => hints > 0) === true);
  const meaning = $derived(!meets ? "misses" : isStoodIn ? "stoodIn" : isHinted && rule !== "strong" ? "hinted" : "meets");
  const width = $derived(52 + (seats - 1) * gap + 8);
  const x = $derived(width - 8 - (seats - 1) * gap);
  const seatX = (index: number): number => x + index * gap;
  const isBoth = (index: number): boolean => index < space.w && index >= space.n - space.r;
  const choices = (most: number): number[] => Array.from({ length: Math.max(1, most) }, (_, index) => index + 1);
  const isFixed = $derived(scene.mode === "live" || scene.picture === null);
  const nodeCount = $derived(scene.picture?.nodes.length ?? space.n);

  function set(part: "n" | "r" | "w", value: number): void {
    const next = { n: space.n, r: space.r, w: space.w, [part]: value };
    if (actions.setKeyspace({ [part]: value })) {
      if (part !== "n") actions.setDraft({ [part]: null });
      say(t("say.keyspace", next));
    }
  }
</script>

{#snippet choice(part: "n" | "r" | "w", label: string, name: string, most: number)}
  {#if isFixed || (rule === "strong" && part !== "n")}
    <span class="b">{label}</span>
  {:else}
    <select class="b" aria-label={name} value={space[part]} onchange={(event) => set(part, Number(event.currentTarget.value))}>
      {#each choices(most) as count (count)}
        <option value={count}>{t(`quorum.${part}`, { count })}</option>
      {/each}
    </select>
  {/if}
{/snippet}

<div class={["quorum t12", { roomy: isRoomy }]} role="group" aria-label={t("quorum.label")}>
  <div class="w" style:margin-right="{width - (seatX(Math.min(space.w, seats) - 1) + x) / 2 - half}px">{@render choice("w", t("quorum.w", { count: space.w }), t("quorum.writes"), space.n)}</div>
  <div class="seats">
    {@render choice("n", t("quorum.n", { count: space.n }), t("quorum.replicas"), Math.min(7, nodeCount))}
    <svg width={width - 40} height="38" viewBox="40 -19 {width - 40} 38" aria-hidden="true">
      <path d="M{x - 8}-13V-18H{seatX(Math.min(space.w, seats) - 1) + 8}V-13" fill="none" stroke="var(--muted)" stroke-width="1.2" />
      {#each { length: seats }, index (index)}
        <circle cx={seatX(index)} r="7" fill={isBoth(index) ? "var(--ink)" : "var(--bg)"} stroke="var(--ink)" stroke-width="1.6" />
      {/each}
      <path d="M{seatX(Math.max(0, seats - space.r)) - 8} 13V18H{seatX(seats - 1) + 8}V13" fill="none" stroke="var(--muted)" stroke-width="1.2" />
    </svg>
  </div>
  <div class="r" style:margin-right="{(width - seatX(Math.max(0, seats - space.r)) + 8) / 2 - half}px">{@render choice("r", t("quorum.r", { count: space.r }), t("quorum.reads"), space.n)}</div>
  <div class="meaning {meaning === "meets" ? "m" : "c-hint"}" data-meaning>{t(`quorum.${meaning}`)}</div>
  {#if isFixed}
    <div class="m">{t(`resolve.${rule}`)}</div>
  {:else}
    <select
      class="m resolve"
      aria-label={t("quorum.resolve")}
      value={rule}
      onchange={(event) => actions.setKeyspace({ resolve: RULES[event.currentTarget.selectedIndex] ?? rule })}
    >
      {#each RULES as one (one)}<option value={one}>{t(`resolve.${one}`)}</option>{/each}
    </select>
  {/if}
</div>

<style>
  .quorum {
    display: flex;
    flex-direction: column;
    align-items: flex-end;
    text-align: right;
  }
  .w,
  .r {
    width: 40px;
    text-align: center;
    line-height: 24px;
    height: 24px;
  }
  .seats {
    display: flex;
    align-items: center;
    gap: 4px;
    line-height: 24px;
  }
  select {
    appearance: none;
    height: 24px;
    min-width: 24px;
    cursor: pointer;
    text-align: center;
    text-align-last: center;
    border-bottom: 1px solid transparent;
  }
  select:hover {
    border-bottom-color: var(--edge);
  }
  .roomy .w,
  .roomy .r {
    width: 48px;
    height: 44px;
    line-height: 44px;
  }
  .roomy .seats {
    gap: 8px;
  }
  .roomy select {
    height: 44px;
    min-width: 48px;
    /* A field for thumbs is taller than its word; the line stays under the word. */
    border: 0;
    background: linear-gradient(var(--edge), var(--edge)) 50% 31px / calc(100% - 12px) 1px no-repeat;
  }
  .roomy .resolve {
    background-size: 100% 1px;
  }
  .meaning {
    white-space: pre-line;
    line-height: 17px;
  }
  .resolve {
    text-align: right;
    text-align-last: right;
    border-bottom-color: var(--edge);
  }
</style>
