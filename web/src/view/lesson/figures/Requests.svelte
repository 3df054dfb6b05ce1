<!-- What clients asked in this step, and what they were told. -->
<script lang="ts">
  import type { RequestModel } from "../../../model/scene.ts";
  import { useView } from "../../context.ts";
  import { nameIn } from "../../names.ts";
  import { quorumName, w } from "../text.svelte.ts";
  import { toneOf } from "./notes.ts";

  let { requests }: { requests: readonly (RequestModel | undefined)[] } = $props();
  const { scene } = useView();

  function askedOf({ verb, value, entry, needed }: RequestModel): string {
    const asked = w(verb === "get" ? "askedGet" : "askedPut", { value: value ?? "", node: nameIn(scene, entry) });
    return [asked, quorumName(scene, verb, needed)].filter((part) => part !== "").join(", ");
  }

  function answerOf({ verb, value, outcome, received }: RequestModel): { text: string; role: string } {
    if (outcome === "running") return { text: w("waiting"), role: "muted" };
    if (outcome !== "done") return { text: w(outcome === "notDone" ? "refused" : "inDoubt"), role: "down" };
    if (verb !== "get") return { text: w("stored"), role: toneOf(scene, value) };
    const text = (received?.values ?? []).map((one) => `“${one}”`).join(" | ") || w("noValue");
    return { text: received?.isOld === true ? w("stale", { value: text }) : text, role: toneOf(scene, received?.values.join(" | ")) };
  }
</script>

<ol data-figure="requests">
  {#each requests as request, index (index)}
    <li aria-hidden={request === undefined} class={{ free: request === undefined }}>
      {#if request !== undefined}
        {const { text, role } = $derived(answerOf(request))}
        <span>{askedOf(request)}</span><b class="b c-{role}">{text}</b>
      {/if}
    </li>
  {/each}
</ol>

<style>
  ol {
    width: min(100%, 30em);
    align-self: center;
  }
  li {
    display: flex;
    justify-content: space-between;
    align-items: center;
    gap: 1em;
    min-height: 1.9em;
    border-top: 1px solid var(--hair);
  }
  .free {
    visibility: hidden;
  }
</style>
