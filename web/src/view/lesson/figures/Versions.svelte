<!-- The versions of the key, each with its version vector. Under last write wins: the writes that it has dropped. -->
<script lang="ts">
  import type { KeyPicture } from "kvorum";
  import { useView } from "../../context.ts";
  import { seenBy, type SeenRow } from "../../key/versions.ts";
  import { actorName } from "../../names.ts";
  import { w } from "../text.svelte.ts";
  import { toneOf } from "./notes.ts";

  const { scene } = useView();
  const key = $derived(scene.keyPicture);
  const isLww = $derived(scene.picture?.keyspace.resolve === "lww");
  const acknowledged = $derived(scene.requests.filter(({ verb, outcome }) => verb === "put" && outcome === "done"));
  /** The first write was replaced on purpose. */
  const dropped = $derived(isLww && scene.lesson?.phase !== "poked" ? acknowledged.slice(1, -1).filter(({ value }) => key?.siblings.every((one) => one.value !== value)) : []);

  /** One count for each node, as in the textbook: the store keeps one for each life of a node. */
  function vectorOf({ actors }: KeyPicture, { cells }: SeenRow): string {
    const names = actors.map((actor) => actorName(scene, actor).replace(/\..*/, ""));
    const countOf = (name: string): number => cells.reduce((sum, { counter }, index) => sum + (names[index] === name ? counter : 0), 0);
    return `[${[...new Set(names)].map((name) => `${name}: ${String(countOf(name))}`).join(", ")}]`;
  }
</script>

<ul data-figure="versions">
  {#each dropped as { number, value } (number)}
    <li class="c-{toneOf(scene, value)}"><s class="b">“{value}”</s><span class="c-down">{w("dropped")}</span></li>
  {/each}
  {#if key !== null}
    {#each seenBy(key).rows as row (row.sibling.dot)}
      <li class="c-{toneOf(scene, row.sibling.value)}"><b class="b">“{row.sibling.value}”</b><span class="m">{isLww ? w("latest") : w("vector", { vector: vectorOf(key, row) })}</span></li>
    {/each}
  {/if}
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
