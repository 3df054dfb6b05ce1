<!-- One request from the client's question to its answer, and why it went so. -->
<script lang="ts">
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { clock, milliseconds, requestName, wallClock } from "../names.ts";
  import { countedVotes, hintedVotes } from "../votes.ts";
  import Received from "../key/Received.svelte";
  import TroubleNote from "../TroubleNote.svelte";
  import RequestFigure from "./RequestFigure.svelte";
  import { whysOf } from "./whys.ts";

  let { isFlowing = false }: {
    /** It scrolls with its surroundings, so its height says nothing of the room. */
    isFlowing?: boolean;
  } = $props();
  const { scene, actions } = useView();
  let height = $state(0);
  const request = $derived(scene.requests.find((one) => one.number === scene.followed) ?? scene.requests.at(-1) ?? null);
  const whys = $derived(request === null ? [] : whysOf(scene, request));
  const hinted = $derived(request ? hintedVotes(request) : 0);
  const spacing = $derived(isFlowing || height === 0 ? 1 : Math.min(1, Math.max(0.7, (height - 352) / 302)));
  const title = $derived.by(() => {
    if (request === null) {
      return "";
    }
    const holes = { verb: requestName(request), key: request.key };
    return request.value === null || request.verb !== "put" ? t("request.title", holes) : t("request.titleValue", { ...holes, value: request.value });
  });
  const outcome = $derived.by(() => {
    if (request === null || request.outcome === "running") {
      return t("request.running");
    }
    const ms = milliseconds((request.endedUs ?? request.startedUs) - request.startedUs);
    return t(request.outcome === "done" ? "request.done" : request.outcome === "notDone" ? "request.notDone" : "request.unknown", { ms });
  });
</script>

<div class="request" bind:clientHeight={height}>
  {#if !isFlowing}<TroubleNote />{/if}
  {#if request}
    <div class="head">
      <h1 class="two-lines" {title}>{title}</h1>
      <span class="m">{t("request.began", { number: String(request.number), clock: scene.live === null ? clock(request.startedUs) : wallClock(scene.live.wallMs - (scene.nowUs - request.startedUs) / 1_000) })}</span>
      <span class="grow"></span>
      <span class="t20 b">{outcome}</span>
      <span class="m">{hinted > 0 ? t("request.votesHinted", { votes: countedVotes(request), needed: request.needed, hinted }) : t("request.votes", { votes: countedVotes(request), needed: request.needed })}</span>
    </div>
    {#if request.received}<Received received={request.received} />{/if}
    <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
    <div class="scroll" role="region" aria-label={t("request.figure")} tabindex="0"><RequestFigure {request} {spacing} /></div>
    <div class="whys">
      {#each whys as why (why.title)}
        <div>
          <h2>{why.title}</h2>
          <p>{why.text}</p>
        </div>
      {/each}
    </div>
  {:else}
    <h1>{t("requests.none")}</h1>
    {#if scene.mode === "live"}
      <p class="m">{t("requests.noneLive")}</p>
    {:else}
      <p class="m">{t("requests.noneHint")}</p>
      <button type="button" class="ul" onclick={() => actions.setView("cluster")}>{t("requests.toCluster")}</button>
    {/if}
  {/if}
</div>

<style>
  .request {
    height: 100%;
    overflow-y: auto;
    padding: 20px 24px 16px;
    display: flex;
    flex-direction: column;
    align-items: stretch;
  }
  .head {
    display: flex;
    align-items: baseline;
    gap: 4px 16px;
    flex-wrap: wrap;
  }
  .scroll {
    margin-top: 12px;
    overflow-x: auto;
    overflow-y: hidden;
    flex: none;
  }
  .whys {
    margin-top: auto;
    border-top: 1px solid var(--hair);
    padding-top: 14px;
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(max(200px, 20%), 1fr));
    gap: 12px 32px;
  }
  .whys h2 {
    margin-bottom: 2px;
  }
  .whys p {
    color: var(--muted);
  }
  .request > button {
    align-self: flex-start;
  }
  @media (max-width: 1199px) {
    .whys {
      grid-template-columns: repeat(2, minmax(0, 1fr));
    }
  }
  @media (max-width: 560px) {
    .request {
      padding: 14px 16px;
    }
    .whys {
      grid-template-columns: minmax(0, 1fr);
    }
  }
</style>
