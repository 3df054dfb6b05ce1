<!-- The figure of one request: lanes over time, and the staircase of its tally. -->
<script lang="ts">
  import { number } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/later.ts";
  import type { RequestModel } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { lanesOf, timeScale, timesOf } from "../geometry/request.ts";
  import { countedVotes, decidedAt } from "../votes.ts";
  import FigureLane from "./FigureLane.svelte";
  import FigureLegs from "./FigureLegs.svelte";
  import FigureTally from "./FigureTally.svelte";
  import { wordsEnd } from "./words.ts";

  let { request, spacing }: { request: RequestModel; spacing: number } = $props();
  const { scene } = useView();
  let width = $state(0);

  const nowUs = $derived(request.outcome === "running" ? scene.nowUs : 0);
  const lanes = $derived(lanesOf(request, spacing));
  const scale = $derived(timeScale(timesOf(request, nowUs), width, wordsEnd(scene, request, lanes)));
  const bottom = $derived((lanes.at(-1)?.y ?? 0) + 26);
  const rise = 18;
  const levels = $derived(Math.max(request.needed, request.votes.length, 3));
  const base = $derived(bottom + 28 + levels * rise);
  const decided = $derived.by(() => {
    const us = decidedAt(request);
    return us === null ? null : scale.x((us - request.startedUs) / 1000);
  });
</script>

<div class="figure" bind:clientWidth={width}>
  {#if width > 0}
    <svg {width} height={base + 8} role="img" aria-label={t("request.figure")}>
      {#each scale.ticks as tick (tick.ms)}
        <path d="M{tick.x} 26V{bottom}" stroke="var(--hair)" stroke-opacity="0.7" />
        <text class="c-quiet mid-a" font-size="11" x={tick.x} y="17">{tick.ms === 0 ? t("figure.zero") : number(tick.ms)}</text>
      {/each}
      {#each request.votes as vote, index (vote.node)}
        {const x = $derived(scale.x((vote.atUs - request.startedUs) / 1000))}
        {const lane = $derived(lanes.find((one) => one.kind === "coordinator"))}
        {#if lane}<path d="M{x} {lane.y + 6}V{base - (index + 1) * rise}" stroke="var(--muted)" stroke-dasharray="2 3" />{/if}
      {/each}
      {#if decided !== null}<path d="M{decided} 26V{base - countedVotes(request) * rise}" stroke="var(--ink)" stroke-width="1.4" />{/if}
      {#each lanes as lane (`${lane.kind} ${String(lane.node)}`)}
        <FigureLane {lane} {scale} {request} />
      {/each}
      <FigureLegs {request} {lanes} {scale} />
      <FigureTally {request} {scale} {base} {rise} />
    </svg>
  {/if}
</div>

<style>
  .figure {
    min-width: 560px;
  }
</style>
