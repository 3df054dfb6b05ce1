<!--
  The owners of a key in a row, the quorum of a write above them, and that of a
  read below. Those in both are marked.
-->
<script lang="ts">
  import { quorumOf, valueOf } from "../../../model/lessons/step.ts";
  import type { RequestModel } from "../../../model/scene.ts";
  import { useScene } from "../../context.ts";
  import { quorumName, w } from "../text.svelte.ts";
  import NodeSwitch from "./NodeSwitch.svelte";
  import { toneOf } from "./notes.ts";

  let { requests }: { requests: readonly (RequestModel | undefined)[] } =
    $props();
  const scene = useScene();
  const [write, read] = $derived(requests);
  const owners = $derived(
    scene.picture?.owners[scene.keyPicture?.partition ?? 0] ?? [],
  );
  const [stored, answered] = $derived([
    write ? quorumOf(write) : [],
    read ? quorumOf(read) : [],
  ]);
  const received = $derived(valueOf(read));
  const oldValue = $derived(
    scene.requests.find(({ verb }) => verb === "put")?.value,
  );
  /**
   * At the moment of the read. The write reaches the other owners only later.
   */
  const heldBy = (node: number) =>
    stored.includes(node) ? write?.value : oldValue;
  /** The reader's own writes would make those values untrue. */
  const isPoked = $derived(scene.lesson?.phase === "poked");
  const isInBoth = (node: number): boolean =>
    stored.includes(node) && answered.includes(node);
</script>

{#snippet quorum(nodes: readonly number[], word: string, tone: string)}
  <tr>
    {#each owners as node (node)}
      <td class={{ both: isInBoth(node) }}>
        <div
          class={["band", { in: nodes.includes(node) }]}
          style:--colour="var(--{tone})"
        >
          {nodes.includes(node) ? word : ""}
        </div>
      </td>
    {/each}
  </tr>
{/snippet}

<div class="overlap" data-figure="overlap">
  <p class="b c-conflict">
    {#if write}{w("writeQuorum", {
        value: write.value ?? "",
        quorum: quorumName(scene, "put", write.needed),
      })}{/if}
  </p>
  <table>
    <tbody>
      {@render quorum(stored, w("stored"), "conflict")}
      <tr>
        {#each owners as node (node)}
          <th scope="col" class={{ both: isInBoth(node) }}>
            <NodeSwitch {node} />
            <span
              class={`c-${toneOf(scene, heldBy(node))}`}
              style:visibility={isPoked ? "hidden" : undefined}
            >
              “{heldBy(node)}”
            </span>
          </th>
        {/each}
      </tr>
      {@render quorum(answered, w("answered"), "flight")}
    </tbody>
  </table>
  <p class="b c-flight">
    {#if read}
      {w("readQuorum", { quorum: quorumName(scene, "get", read.needed) })}
      {#if received !== null}→ <span class="c-{toneOf(scene, received)}">
          “{received}”
        </span>{/if}
    {/if}
  </p>
  <p class="rule" data-rule>
    {#if write && read && received !== null}
      {const numbers = $derived({
        n: owners.length,
        r: read.needed,
        w: write.needed,
      })}
      {w(
        numbers.r + numbers.w > numbers.n ? "mustOverlap" : "mayMiss",
        numbers,
      )}
    {/if}
  </p>
</div>

<style>
  .overlap {
    width: min(100%, 34em);
    align-self: center;
    text-align: center;
  }
  p {
    min-height: 1.9em;
    font-size: 1.15em;
    line-height: 1.9;
  }
  .rule {
    font-weight: 600;
  }
  table {
    width: 100%;
    table-layout: fixed;
    border-collapse: collapse;
  }
  th {
    padding: 0.5em 0;
    font-weight: 600;
  }
  th :global(button) {
    margin: 0 auto;
  }
  td {
    padding: 0.3em 0;
  }
  .band {
    height: 2em;
    line-height: 2;
  }
  .in {
    color: var(--on-role);
    background: var(--colour);
  }
  .both {
    background: var(--band);
    border-inline: 2px solid var(--ink);
  }
  tr:first-child .both {
    border-top: 2px solid var(--ink);
  }
  tr:last-child .both {
    border-bottom: 2px solid var(--ink);
  }
</style>
