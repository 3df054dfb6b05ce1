<!-- For each write, how long each owner took to answer, and when the client was told. -->
<script lang="ts">
  import { quorumOf } from "../../../model/lessons/step.ts";
  import type { RequestModel } from "../../../model/scene.ts";
  import { useView } from "../../context.ts";
  import { milliseconds, nameIn } from "../../names.ts";
  import { quorumName, w } from "../text.svelte.ts";

  const { scene } = useView();
  const writes = $derived(scene.requests.filter(({ verb }) => verb === "put").slice(-2));
  const tookUs = ({ startedUs }: RequestModel, untilUs: number | null): number => (untilUs ?? scene.nowUs) - startedUs;
  /** A round trip to the slowest node fills a bar. */
  const fullUs = $derived(2_100 * Math.max(1, ...(scene.picture?.nodes ?? []).map(({ slowMs }) => slowMs)));
</script>

<div class="times" data-figure="times">
  {#each writes as write (write.number)}
    <div class="write">
      <b class="b">{w(write.endedUs === null ? "stillWaiting" : "answeredAfter", { quorum: quorumName(scene, "put", write.needed), ms: milliseconds(tookUs(write, write.endedUs)) })}</b>
      {#each write.legs.toSorted((one, other) => one.node - other.node) as { node, answeredUs }, index (index)}
        {const us = $derived(tookUs(write, answeredUs))}
        {const isCounted = $derived(quorumOf(write).includes(node))}
        <span class="b">{nameIn(scene, node)}</span>
        <span class={["bar", { counted: isCounted }]} style:width="{Math.min(100, (100 * us) / fullUs)}%"></span>
        <span class={["r", { m: !isCounted }]}>{answeredUs === null && us > 2 * fullUs && write.endedUs !== null ? w("inDoubt") : w(isCounted || write.endedUs === null ? "ms" : "notAwaited", { ms: milliseconds(us) })}</span>
      {/each}
    </div>
  {/each}
</div>

<style>
  .times {
    width: min(100%, 34em);
    align-self: center;
    display: grid;
    gap: 0.5em;
  }
  .write {
    display: grid;
    grid-template-columns: 1em 1fr 11em;
    align-items: center;
    gap: 0 0.5em;
    line-height: 1.35;
  }
  b {
    grid-column: 1 / -1;
  }
  .bar {
    height: 0.7em;
    min-width: 4px;
    border: 1px solid var(--edge);
  }
  .counted {
    background: var(--owner);
    border-color: var(--owner);
  }
</style>
