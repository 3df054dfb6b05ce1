<!-- The tally of the followed request: votes in the order in which they came. A vote is a node, never a count. -->
<script lang="ts">
  import { list, lookUp, t, tn } from "../../messages/index.svelte.ts";
  import type { RequestModel } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import Received from "./Received.svelte";
  import { nameIn, namesIn, requestName } from "../names.ts";
  import { awaited, countedVotes, hintedVotes } from "../votes.ts";
  import { FLASH_SPEED_MAX, ui } from "../ui.svelte.ts";

  let { request }: { request: RequestModel } = $props();
  const { scene, actions } = useView();

  const hinted = $derived(hintedVotes(request));
  const open = $derived(awaited(request, "open"));
  /** Synced there, but no longer counted: its ack came after the answer. */
  const late = $derived(awaited(request, "late"));
  /** That it is met is told by its coordinator; until then the bar only stands where W is. */
  const isMet = $derived(request.outcome === "done" || request.decidedUs !== null);
  const places = $derived(request.votes.length + late.length + open.length);
  const barAfter = $derived(isMet ? countedVotes(request) : Math.min(request.needed, places));
  /** A name of a node in a disc of 16 pixels. */
  const sizeOf = (name: string): number => (name.length > 2 ? 7 : name.length > 1 ? 9 : 11);
  const CELL = 26;
  const barX = $derived(barAfter * CELL + 2);
  const x = (place: number): number => 10 + place * CELL + (place >= barAfter ? 8 : 0);
  const width = $derived(places * CELL + 12);
  const sentence = $derived(sentenceOf());
  const title = $derived(request.call ? t("tally.thisCall", { command: requestName(request) }) : t(request.verb === "put" ? "tally.thisPut" : request.verb === "get" ? "tally.thisGet" : "tally.thisDel"));

  function sentenceOf(): string {
    const nodes = list(namesIn(scene, open));
    switch (request.outcome) {
      case "running":
        if (request.decidedUs !== null) {
          return open.length > 0 ? t("tally.metOpen", { nodes }) : t("tally.met");
        }
        return request.votes.length < request.needed ? tn("tally.waiting", request.needed - request.votes.length) : tn("tally.counted", request.votes.length);
      case "done":
        return open.length > 0 ? t("tally.doneOpen", { nodes }) : t("tally.done");
      case "notDone":
        // A full tally beside "too few nodes" would read as a contradiction.
        if (request.verb === "get" && request.why === "CLUSTERDOWN" && request.votes.length >= request.needed) return t("tally.unsure");
        return t("tally.notDone", { why: lookUp(`why.code.${request.why ?? ""}`, "why.code.other", { code: request.why ?? "" }) });
      case "unknown":
        return t("tally.unknown");
    }
  }

  function look(): void {
    actions.setView("request");
    ui.tab = "request";
  }
</script>

<section>
  <h2>{title}<button type="button" class="end look" aria-label="{t('tally.open')}, #{request.number}" aria-keyshortcuts="R" onclick={look}>#{request.number}</button></h2>
  <div class="rows">
    <div class="tally">
      <span class="t28 b">{countedVotes(request)}/{request.needed}</span>
      <svg
        {width}
        height="24"
        viewBox="0 0 {width} 24"
        role="img"
        aria-label={t("tally.votes", { votes: list(namesIn(scene, request.votes.map((vote) => vote.node))) || t("tally.nobody"), open: list(namesIn(scene, open)) || t("tally.nobody") })}
      >
        {#each request.votes as vote, place (vote.node)}
          <g class={["vote", { still: scene.speed > FLASH_SPEED_MAX }]}>
            {#if vote.hinted}
              <path d="M{x(place)} 2.5l9.5 9.5-9.5 9.5-9.5-9.5Z" fill="var(--hint-fill)" stroke="var(--hint)" stroke-width="1.2" />
            {:else}
              <circle cx={x(place)} cy="12" r="8" fill="var(--owner)" />
            {/if}
            <text class="mid-a w7 {vote.hinted ? 'c-on-hint' : 'c-on-role'}" font-size={sizeOf(nameIn(scene, vote.node))} x={x(place)} y="16">{nameIn(scene, vote.node)}</text>
          </g>
        {/each}
        <path d="M{barX} 2V22" stroke={isMet ? "var(--ink)" : "var(--muted)"} stroke-width="1.4" stroke-dasharray={isMet ? undefined : "3 2.5"} data-met={isMet} />
        {#each [...late, ...open] as node, index (node)}
          {const at = $derived(x(request.votes.length + index))}
          {const isLate = $derived(index < late.length)}
          <circle cx={at} cy="12" r="8" fill="none" stroke={isLate ? "var(--owner)" : "var(--flight)"} stroke-width="1.6" stroke-dasharray={isLate ? undefined : "3 2.2"} />
          <text class="mid-a w7 {isLate ? 'c-owner' : 'c-flight'}" font-size={sizeOf(nameIn(scene, node))} x={at} y="16">{nameIn(scene, node)}</text>
        {/each}
      </svg>
      {#if hinted > 0}<span class="t12 m">{tn("tally.hinted", hinted)}</span>{/if}
    </div>
    <p>{sentence}</p>
    {#if request.received}<Received received={request.received} />{/if}
  </div>
</section>

<style>
  .rows {
    padding-top: 10px;
  }
  .tally {
    display: flex;
    align-items: center;
    gap: 14px;
    flex-wrap: wrap;
  }
  p {
    margin-top: 8px;
  }
  .look {
    min-width: 24px;
    min-height: 24px;
    margin-block: -2px;
    text-decoration: underline var(--edge);
    text-underline-offset: 4px;
  }
  .look:hover {
    text-decoration-color: var(--ink);
  }
  .vote {
    transform-box: fill-box;
    transform-origin: center;
    animation: flash var(--state-time) var(--ease);
  }
  .still {
    animation: none;
  }
</style>
