<!-- The table of a server: equal partitions with their first owners, the key's partition, and where its fallback comes from. -->
<script lang="ts">
  import type { ClusterPicture } from "kvorum";
  import { useView } from "../../context.ts";
  import { nameIn, namesIn } from "../../names.ts";
  import { w } from "../text.svelte.ts";
  import Cluster from "./Cluster.svelte";
  import { keyNotes } from "./notes.ts";

  let { picture }: { picture: ClusterPicture } = $props();
  const { scene } = useView();
  const key = $derived(scene.keyPicture);
  const fallback = $derived(key?.walk.find(({ role }) => role === "fallback"));
  const ownersOf = (partition: number): string => w("ownersAre", { partition, nodes: namesIn(scene, picture.owners[partition] ?? []).join(", ") });
</script>

<Cluster name="partitions" notes={keyNotes(scene, picture)} dial="table" />
<p>
  {#if key === null || scene.requests.length === 0}
    <span class="m">{w("partitionCount", { count: picture.owners.length })}</span>
  {:else}
    <span class="c-owner">{ownersOf(key.partition)}</span>
    {#if fallback !== undefined}<span class="c-hint">{ownersOf(fallback.partition)} → {w("fallbackIs", { node: nameIn(scene, fallback.node) })}</span>{/if}
  {/if}
</p>

<style>
  p {
    display: flex;
    flex-wrap: wrap;
    justify-content: center;
    gap: 0 1.2em;
  }
</style>
