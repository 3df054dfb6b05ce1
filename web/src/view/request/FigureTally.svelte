<!-- The tally as a staircase against the dashed level that it has to reach. -->
<script lang="ts">
  import { t } from "../../messages/later.ts";
  import type { RequestModel } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { textWidth } from "../geometry/measured.svelte.ts";
  import { staircase, type TimeScale } from "../geometry/request.ts";
  import { nameIn } from "../names.ts";
  import { countedVotes } from "../votes.ts";
  import { NEEDED_GAP, tallyWords } from "./words.ts";

  let { request, scale, base, rise }: { request: RequestModel; scale: TimeScale; base: number; rise: number } = $props();
  const { scene } = useView();
  const stairs = $derived(staircase(request, scale, base, rise));
  const level = $derived(base - request.needed * rise);
  const said = $derived(tallyWords(scene, request));
  const top = $derived(base - Math.max(3, request.votes.length, request.needed) * rise);

  /** The vote with which it was done; none of a request that is not. */
  const decisive = $derived(request.outcome === "done" ? countedVotes(request) : 0);

  /** Between the middle of a step and its words. */
  const GAP = 17;
  const widthOf = (count: number): number => textWidth(words(count), 12, count === decisive ? 600 : 400);

  function words(count: number): string {
    if (count === decisive) {
      return t("figure.votesDone", { votes: count, needed: request.needed });
    }
    return decisive > 0 && count > decisive ? t("figure.votesAfter", { votes: count }) : t("figure.votesOf", { votes: count, needed: request.needed });
  }
</script>

<text class="b" font-size="12" y={top + 10}>{t("figure.tally")}</text>
<text class="c-muted" font-size="12" y={top + 27}>{said.counted}</text>
<text class="c-muted" font-size="12" y={top + 44}>{said.ballot}</text>
<path d={stairs.area} fill="var(--band)" />
<path d="M{scale.left} {level}H{scale.right}" stroke="var(--muted)" stroke-dasharray="6 4" />
<text class="b end-a" font-size="12" x={scale.left - NEEDED_GAP} y={level + 4}>{said.needed}</text>
<path d={stairs.edge} fill="none" stroke="var(--ink)" stroke-width="2" />
{#each scale.gaps as { from, to } (from)}<rect x={from + 3} y={top - 8} width={to - from - 6} height={base - top + 14} fill="var(--bg)" />{/each}
{#each stairs.steps as step (step.node)}
  {const name = $derived(nameIn(scene, step.node))}
  {const nearNext = $derived(stairs.steps.find((one) => one.count === step.count + 1))}
  <g transform="translate({step.x} {step.y})">
    {#if step.hinted}
      <path d="M0-13L13 0 0 13-13 0Z" fill="var(--bg)" />
      <path d="M0-11L11 0 0 11-11 0Z" fill="var(--hint-fill)" stroke="var(--hint)" stroke-width="1.2" />
    {:else}
      <circle r="8.5" fill="var(--owner)" stroke="var(--bg)" stroke-width="2" />
    {/if}
    <text class="w7 mid-a {step.hinted ? 'c-on-hint' : 'c-on-role'}" font-size={name.length > 2 ? 7 : name.length > 1 ? 9 : 11} y="4">{name}</text>
  </g>
  {#if nearNext === undefined || nearNext.x - step.x > GAP + widthOf(step.count) || step.count === decisive}
    {const isLast = $derived(step.x + GAP + widthOf(step.count) > scale.right)}
    <text class="halo {step.count === decisive ? 'b' : 'c-muted'} {isLast ? 'end-a' : ''}" font-size="12" x={step.x + (isLast ? -GAP : GAP)} y={step.y - 8}>{words(step.count)}</text>
  {/if}
{/each}
