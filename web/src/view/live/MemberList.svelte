<script lang="ts">
  import { number } from "../../messages/index.svelte.ts";
  import { chooseNode } from "../choose.ts";
  import { useView } from "../context.ts";
  import { isDown, nameIn, stateName } from "../names.ts";
  import Icon from "../parts/Icon.svelte";

  let { isRoomy = false }: { isRoomy?: boolean } = $props();
  const view = useView();
  const { scene } = view;
  const nodes = $derived(scene.picture?.nodes ?? []);
</script>

<ul class="rows" class:roomy={isRoomy}>
  {#each nodes as node, index (node.name)}
    {@const bad = isDown(node.state) || node.state === "suspect"}
    <li class="row">
      <Icon name={isDown(node.state) ? "down" : node.state === "suspect" ? "unknown" : "check"} role={bad ? "down" : "ink"} size={14} />
      <button type="button" class="b" aria-pressed={scene.selectedNode === index} onclick={() => chooseNode(view, index)}>{nameIn(scene, index)}</button>
      <span class={bad ? "c-down" : "m"}>{scene.mode === "live" && !bad && node.listen ? node.listen : stateName(node)}</span>
      <span>{scene.live ? number(Math.round(scene.live.writesPerSecond[index] ?? 0)) : number(node.partitions)}</span>
    </li>
  {/each}
</ul>

<style>
  .row {
    grid-template-columns: 20px minmax(34px, auto) minmax(0, 1fr) auto;
  }
  .row > span {
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  button {
    min-height: 24px;
    min-width: 24px;
    padding-right: 8px;
  }
  button:hover {
    text-decoration: underline;
    text-underline-offset: 3px;
  }
  .roomy .row {
    min-height: 44px;
    font-size: 13px;
  }
</style>
