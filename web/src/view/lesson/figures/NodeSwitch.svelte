<!-- One node as a button that kills and starts it, for figures that have no ring. -->
<script lang="ts">
  import { t } from "../../../messages/figures.ts";
  import { useScene } from "../../context.ts";
  import { killOrStart } from "../../figure/pokes.ts";
  import { hasLeft, nameIn } from "../../names.ts";
  import { isAllDown } from "../../remember.ts";
  import Station from "../../stage/Station.svelte";
  import { usePoke } from "../poke.ts";

  let { node }: { node: number } = $props();
  const scene = useScene();
  const onPoke = usePoke();
  const summary = $derived(scene.picture?.nodes[node]);
  const name = $derived(nameIn(scene, node));
  const poke = $derived(killOrStart(scene, node));
</script>

{#if summary !== undefined}
  <!-- A node that has left the cluster cannot come back. While none runs, nobody can tell who is a member. -->
  {const isGone = $derived(hasLeft(summary) && !isAllDown(scene))}
  {const label = $derived(isGone ? t("node.button", { node: name, state: t("state.left") }) : poke.label)}
  <button type="button" disabled={isGone} aria-label={label} title={label} data-node={summary.name} onclick={() => onPoke(poke)}>
    <svg viewBox="-18 -18 36 36" aria-hidden="true">
      <Station node={summary} {name} x={0} y={0} radius={15} clear={0} tone="plain" isSelected={false} isCompact />
    </svg>
  </button>
{/if}

<style>
  button {
    display: block;
    width: max(34px, 3em);
    border-radius: 50%;
    touch-action: manipulation;
  }
  button:disabled {
    opacity: 0.4;
    cursor: default;
  }
  @media (hover: hover) {
    button:hover {
      background: var(--hair);
    }
  }
</style>
