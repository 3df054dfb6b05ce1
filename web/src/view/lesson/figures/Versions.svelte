<!-- The versions of the key, each with its version vector. Under last write wins: the writes that it has dropped. -->
<script lang="ts">
  import { useView } from "../../context.ts";
  import { w } from "../text.svelte.ts";
  import { toneOf } from "./notes.ts";
  import { versionsOf } from "./vectors.ts";

  const { scene } = useView();
  const key = $derived(scene.keyPicture);
  const isLww = $derived(scene.picture?.keyspace.resolve === "lww");
  const acknowledged = $derived(scene.requests.filter(({ verb, outcome }) => verb === "put" && outcome === "done"));
  /** The first write was replaced on purpose. */
  const dropped = $derived(isLww && scene.lesson?.phase !== "poked" ? acknowledged.slice(1, -1).filter(({ value }) => key?.siblings.every((one) => one.value !== value)) : []);
</script>

<ul data-figure="versions">
  {#each dropped as { number, value } (number)}
    <li class="c-{toneOf(scene, value)}"><s class="b">“{value}”</s><span class="c-down">{w("dropped")}</span></li>
  {/each}
  {#each versionsOf(scene, key) as { dot, value, vector } (dot)}
    <li class="c-{toneOf(scene, value)}"><b class="b">“{value}”</b><span class="m">{isLww ? w("latest") : w("vector", { vector })}</span></li>
  {/each}
</ul>

<style>
  ul {
    display: flex;
    justify-content: center;
    gap: 0.8em;
    min-height: 4.6em;
  }
  li {
    flex: 0 1 16em;
    display: grid;
    align-content: center;
    padding: 0.4em;
    text-align: center;
    background: var(--band);
    border-top: 3px solid;
  }
  .b {
    font-size: 1.25em;
  }
</style>
