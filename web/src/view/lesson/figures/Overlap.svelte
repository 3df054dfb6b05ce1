<!-- The owners that made up the quorum of a write and of a read. Those in both are marked. -->
<script lang="ts">
  import { quorumOf } from "../../../model/lessons/step.ts";
  import type { RequestModel } from "../../../model/scene.ts";
  import { useView } from "../../context.ts";
  import { nameIn } from "../../names.ts";
  import { quorumName, w } from "../text.svelte.ts";

  let { requests }: { requests: readonly (RequestModel | undefined)[] } = $props();
  const { scene } = useView();
  const owners = $derived(scene.picture?.owners[scene.keyPicture?.partition ?? 0] ?? []);
  const isInAll = (node: number): boolean => requests.every((request) => request !== undefined && quorumOf(request).includes(node));
</script>

<table data-figure="overlap">
  <thead>
    <tr><td></td>{#each owners as node (node)}<th scope="col" class={{ both: isInAll(node) }}>{nameIn(scene, node)}</th>{/each}</tr>
  </thead>
  <tbody>
    {#each requests.filter((request) => request !== undefined) as request (request.number)}
      {const value = $derived(request.value ?? request.received?.values[0])}
      <tr>
        <th scope="row">{request.verb}{value === undefined ? "" : ` “${value}”`}, {quorumName(scene, request.verb, request.needed)}</th>
        {#each owners as node (node)}<td class={{ both: isInAll(node) }}>{quorumOf(request).includes(node) ? w(request.verb === "get" ? "answered" : "stored") : ""}</td>{/each}
      </tr>
    {/each}
  </tbody>
</table>

<style>
  table {
    align-self: center;
    border-collapse: collapse;
    width: min(100%, 32em);
    text-align: center;
  }
  tr > * {
    height: 2em;
    border-bottom: 1px solid var(--hair);
  }
  td,
  [scope="col"] {
    width: 17%;
  }
  [scope="row"] {
    text-align: left;
    font-weight: 400;
    white-space: nowrap;
  }
  .both {
    background: var(--band);
    font-weight: 600;
    border-inline: 2px solid var(--ink);
  }
</style>
