<!-- Under the figures: what a click does, and requests that the reader can send. -->
<script lang="ts">
  import { t } from "../../messages/figures.ts";
  import type { LessonScene } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { healAll } from "../figure/pokes.ts";
  import { nameIn } from "../names.ts";
  import { hasPart } from "./parts.ts";
  import { usePoke } from "./poke.ts";

  let { lesson }: { lesson: LessonScene } = $props();
  const { scene, actions } = useView();
  const QUEUE_COMMANDS = { put: "RPUSH", get: "LMOVE" };
  const onPoke = usePoke();
  const nodes = $derived(scene.picture?.nodes ?? []);
  let chosen = $state<number | null>(null);
  /** Until the reader chooses, a node that can answer. */
  const through = $derived(chosen ?? Math.max(0, nodes.findIndex(({ isRunning }) => isRunning)));
</script>

<div class="bar">
  <p class="c-flight">{t(hasPart(lesson, "nodes", "circle", "probes", "partitions") ? "poke.inviteRing" : "poke.inviteNode")}</p>
  {#if (scene.picture?.cuts.length ?? 0) > 0}<button type="button" onclick={() => onPoke(healAll())}>{healAll().label}</button>{/if}
  {#each ["put", "get"] as const as verb (verb)}
    <button type="button" lang="en" data-send={verb} onclick={() => actions.lesson({ kind: "send", verb, through })}>{hasPart(lesson, "queue") ? QUEUE_COMMANDS[verb] : verb}</button>
  {/each}
  {#if nodes.length > 1}
    <label>
      <span class="m">{t("poke.via")}</span>
      <select bind:value={() => through, (node) => (chosen = node)}>
        {#each nodes as { name }, node (name)}<option value={node}>{nameIn(scene, node)}</option>{/each}
      </select>
    </label>
  {/if}
</div>

<style>
  .bar {
    display: flex;
    align-items: center;
    justify-content: center;
    gap: 0.4em;
    min-height: 32px;
    font-size: max(12px, 0.82em);
    line-height: 1.25;
  }
  p {
    margin-right: 0.3em;
  }
  label,
  button {
    flex: none;
  }
  button,
  select {
    height: 32px;
    padding: 0 0.6em;
    border: 1px solid var(--edge);
    border-radius: 3px;
    appearance: none;
    cursor: pointer;
  }
  select {
    min-width: 26px;
    text-align: center;
  }
</style>
