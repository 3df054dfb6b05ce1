<!-- Which nodes know that the watched node does not answer, and how their number has grown. -->
<script lang="ts">
  import type { ClusterPicture } from "kvorum";
  import type { LessonRun } from "../../../model/scene.ts";
  import { useView } from "../../context.ts";
  import type { Note } from "../../figure/note.ts";
  import type { FigureDetail } from "../../stage/figure.ts";
  import { w } from "../text.svelte.ts";
  import Cluster from "./Cluster.svelte";
  import { watchedNode } from "./notes.ts";

  let { picture, run, isPoked }: { picture: ClusterPicture; run: LessonRun | null; isPoked: boolean } = $props();
  const { scene } = useView();
  const watched = $derived(watchedNode(scene));
  const isShown = $derived(run !== null || isPoked);
  const newsIn = ({ suspicions }: ClusterPicture) => suspicions.filter(({ of }) => of === watched);
  const news = $derived(newsIn(picture));
  const others = $derived(picture.nodes.filter(({ isRunning }, node) => isRunning && node !== watched).length);
  const probed = $derived(news.filter(({ own }) => own).length);

  const notes = $derived(
    picture.nodes.map((_, node): Note => {
      const known = news.find(({ by }) => by === node);
      return { role: "", body: "", tone: known === undefined ? "plain" : known.own ? "ink" : "flight" };
    }),
  );
  const detail: Partial<FigureDetail> = {
    showsSuspicion: () => false,
    showsFlight: ({ label }) => label !== "flight.repair",
  };
</script>

<Cluster name="gossip" {notes} {detail}>
  {#snippet middle()}
    {#if isShown}<div class="middle"><b>{news.length} / {others}</b>{w("know")}</div>{/if}
  {/snippet}
</Cluster>
<!-- Hidden parts keep their room, so that no node moves away under the pointer. -->
<div class={{ waiting: !isShown }}>
  <p class="legend"><span>■ {w("probedSelf", { count: probed })}</span> <span class="c-flight">● {w("heardOfIt", { count: news.length - probed })}</span></p>
  <div class={["chart", { outdated: isPoked }]} aria-hidden="true">
    {#each run?.trail ?? [] as one (one.nowUs)}<span style:height="{(100 * newsIn(one).length) / others}%"></span>{/each}
  </div>
  <p class={["legend m", { outdated: isPoked }]}>{w("knowOverTime")}</p>
</div>

<style>
  .middle {
    position: absolute;
    left: 50%;
    top: 50%;
    translate: -50% -50%;
    display: grid;
    background: var(--bg);
  }
  b {
    font-size: 1.6em;
  }
  .middle,
  .legend {
    text-align: center;
  }
  .legend span {
    margin: 0 0.5em;
  }
  .waiting,
  .outdated {
    visibility: hidden;
  }
  .chart {
    width: min(100%, 26em);
    height: 3em;
    margin: 0.3em auto 0;
    display: flex;
    align-items: end;
    gap: 2px;
    border-bottom: 1px solid var(--edge);
  }
  .chart span {
    flex: 0 1 1.2em;
    background: var(--flight);
  }
  @container lesson (width < 600px) and (height < 680px) {
    .waiting {
      display: none;
    }
  }
</style>
