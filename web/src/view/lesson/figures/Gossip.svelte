<!-- Which nodes know that the selected node does not answer, and how their number has grown. -->
<script lang="ts">
  import type { ClusterPicture } from "kvorum";
  import type { LessonRun } from "../../../model/scene.ts";
  import { useView } from "../../context.ts";
  import { nameIn } from "../../names.ts";
  import { w } from "../text.svelte.ts";
  import Area from "./Area.svelte";
  import { type Point, flightAt, pointAt } from "./shapes.ts";

  let { picture, run, isMoving }: { picture: ClusterPicture; run: LessonRun | null; isMoving: boolean } = $props();
  const { scene } = useView();
  const newsIn = ({ suspicions }: ClusterPicture) => suspicions.filter(({ of }) => of === scene.selectedNode);
  const news = $derived(newsIn(picture));
  const others = $derived(picture.nodes.length - 1);
  const probed = $derived(news.filter(({ own }) => own).length);

  function lookOf(node: number): string {
    const known = news.find(({ by }) => by === node);
    return picture.nodes[node]?.isRunning === false ? "stopped" : known === undefined ? "" : known.own ? "probed" : "heard";
  }
</script>

<Area name="gossip">
  {#snippet children({ width, height, em })}
    {@const radiusY = height / 2 - 1.1 * em}
    {@const radiusX = Math.min(width / 2 - 1.1 * em, Math.max(radiusY, 11 * em))}
    {@const at = (node: number): Point => pointAt(node / picture.nodes.length, radiusX, radiusY)}
    <svg {width} {height} viewBox="{-width / 2} {-height / 2} {width} {height}" aria-hidden="true">
      {#each isMoving ? scene.flights.filter(({ label }) => label === "flight.gossip" || label === "flight.probe") : [] as flight (flight.id)}
        {@const { x, y } = flightAt(flight, scene.nowUs, at)}
        <circle class="flight" class:news={news.some(({ by }) => by === flight.from)} cx={x} cy={y} r={em / 5} />
      {/each}
      {#each picture.nodes as { name }, node (name)}
        {@const { x, y } = at(node)}
        {@const look = lookOf(node)}
        <g class={look}>
          <rect x={x - 0.85 * em} y={y - 0.85 * em} width={1.7 * em} height={1.7 * em} rx={look === "probed" ? 0 : em} />
          <text class="b" {x} {y}>{nameIn(scene, node)}</text>
        </g>
      {/each}
    </svg>
    {#if run !== null}<div class="middle"><b>{news.length} / {others}</b>{w("know")}</div>{/if}
  {/snippet}
</Area>
{#if run !== null}
  <p class="legend"><span class="c-down">■ {w("probedSelf", { count: probed })}</span> <span class="c-flight">● {w("heardOfIt", { count: news.length - probed })}</span></p>
  <div class="chart" aria-hidden="true">
    {#each run.trail as one (one.nowUs)}<span style:height="{(100 * newsIn(one).length) / others}%"></span>{/each}
  </div>
  <p class="legend m">{w("knowOverTime")}</p>
{/if}

<style>
  rect {
    fill: var(--raised);
    stroke: var(--edge);
    stroke-width: 1.5;
  }
  text {
    text-anchor: middle;
    dominant-baseline: central;
  }
  .stopped rect {
    stroke: var(--down);
    stroke-dasharray: 4 3;
  }
  .probed rect {
    fill: var(--down);
    stroke: none;
  }
  .heard rect,
  .news {
    fill: var(--flight);
    stroke: none;
  }
  .probed text,
  .heard text {
    fill: var(--on-role);
  }
  .flight:not(.news) {
    fill: var(--rule);
  }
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
  .chart {
    width: min(100%, 26em);
    height: 3em;
    margin-bottom: -0.6em;
    align-self: center;
    display: flex;
    align-items: end;
    gap: 2px;
    border-bottom: 1px solid var(--edge);
  }
  .chart span {
    flex: 0 1 1.2em;
    background: var(--flight);
  }
</style>
