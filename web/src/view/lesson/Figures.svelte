<!-- The figures that a step names, one under the other. -->
<script lang="ts">
  import type { LessonScene } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { brokenPromise } from "../names.ts";
  import HashTree from "../node/HashTree.svelte";
  import Cluster from "./figures/Cluster.svelte";
  import Engine from "./figures/Engine.svelte";
  import Filter from "./figures/Filter.svelte";
  import Gossip from "./figures/Gossip.svelte";
  import Machine from "./figures/Machine.svelte";
  import Merge from "./figures/Merge.svelte";
  import Moved from "./figures/Moved.svelte";
  import NodeSwitch from "./figures/NodeSwitch.svelte";
  import { keyNotes, ownerNotes, probeNotes, watchedNode } from "./figures/notes.ts";
  import Overlap from "./figures/Overlap.svelte";
  import Partitions from "./figures/Partitions.svelte";
  import Queue from "./figures/Queue.svelte";
  import Requests from "./figures/Requests.svelte";
  import Shares from "./figures/Shares.svelte";
  import Tables from "./figures/Tables.svelte";
  import Times from "./figures/Times.svelte";
  import Versions from "./figures/Versions.svelte";
  import VirtualNodes from "./figures/VirtualNodes.svelte";
  import { hasPart } from "./parts.ts";
  import { w } from "./text.svelte.ts";

  let { lesson }: { lesson: LessonScene } = $props();
  const { scene } = useView();
  const { picture } = $derived(scene);
  const { run } = $derived(lesson);
  const isPoked = $derived(lesson.phase === "poked");
  const hasRing = $derived(hasPart(lesson, "nodes", "circle", "tokens", "probes", "partitions", "gossip"));
  /** Those still to come are `undefined`: their rows are kept free, so that nothing jumps. */
  const requests = $derived((run?.requests ?? []).map((number) => scene.requests.find((one) => one.number === number && one.startedUs < (lesson.pokedUs ?? Infinity))));
  const violation = $derived(scene.verdict?.violations[0]);
</script>

{#if picture !== null}
  {#if !hasRing && !hasPart(lesson, "shares", "overlap")}
    <div class="switches">{#each picture.nodes as { name }, node (name)}<NodeSwitch {node} />{/each}</div>
  {/if}
  {#each lesson.parts as part (part.kind)}
    {#if part.kind === "nodes"}
      <Cluster name="nodes" notes={hasPart(lesson, "queue") ? ownerNotes(scene, picture) : keyNotes(scene, picture)} />
    {:else if part.kind === "probes"}
      {const watched = $derived(watchedNode(scene))}
      <Cluster name="probes" notes={probeNotes(scene, picture, watched)} detail={{ showsSuspicion: (node) => node === watched, showsFlight: ({ label, request }) => label === "flight.probe" || request !== null }} />
    {:else if part.kind === "requests" && run !== null}
      <Requests {requests} />
    {:else if part.kind === "times" && run !== null}
      <Times />
    {:else if part.kind === "overlap"}
      <Overlap {requests} />
    {:else if part.kind === "versions" && run !== null}
      <Versions />
    {:else if part.kind === "merge"}
      <Merge before={run?.keyBefore ?? scene.keyPicture} />
    {:else if part.kind === "verdict" && run !== null}
      <p class="verdict b {violation === undefined ? 'c-owner' : 'c-down'}" data-figure="verdict">
        {#if lesson.result !== null && !isPoked}{violation === undefined ? w("nothingLost") : brokenPromise(violation.checker)}{/if}
      </p>
    {:else if part.kind === "engine" || part.kind === "flush"}
      <Engine withTables={part.kind === "flush"} />
    {:else if part.kind === "machine"}
      <Machine surveyed={lesson.surveyed} />
    {:else if part.kind === "queue"}
      <Queue />
    {:else if part.kind === "tables"}
      <Tables isRead={lesson.result !== null} />
    {:else if part.kind === "filter"}
      <Filter filter={part.filter} isAsked={run !== null} />
    {:else if part.kind === "tree"}
      <div class="tree">
        {#if scene.nodePicture?.tree !== undefined && scene.selectedNode !== null}<HashTree tree={scene.nodePicture.tree} node={scene.selectedNode} />{/if}
      </div>
    {:else if part.kind === "moved" || part.kind === "modulo"}
      <Moved {picture} before={run?.before ?? picture} withModulo={part.kind === "modulo" && lesson.result !== null} />
    {:else if part.kind === "partitions"}
      <Partitions {picture} />
    {:else if part.kind === "shares"}
      <Shares title={w("copiesHeld")} amounts={picture.nodes.map(({ partitions }) => partitions)} hasSwitches={!hasRing} />
    {:else if part.kind === "circle"}
      <Cluster name="circle" dial="circle" notes={keyNotes(scene, picture)} />
    {:else if part.kind === "tokens"}
      <VirtualNodes {picture} hasShares={run !== null || isPoked} />
    {:else if part.kind === "gossip"}
      <Gossip {picture} {run} {isPoked} />
    {/if}
  {/each}
{/if}

<style>
  .switches {
    display: flex;
    justify-content: center;
    gap: 0.8em;
  }
  .verdict {
    min-height: 1.45em;
    text-align: center;
    font-size: 1.15em;
  }
  /* A stopped node has no tree. Its room stays, so that the ring keeps its size. */
  .tree {
    min-height: 164px;
    width: min(100%, 480px);
    align-self: center;
  }
  .tree :global(section) {
    margin: 0;
  }
  @container lesson (width >= 1200px) and (height >= 560px) {
    .tree {
      zoom: 1.4;
    }
  }
</style>
