<!-- A bar for each node. -->
<script lang="ts">
  import { useView } from "../../context.ts";
  import { nameIn } from "../../names.ts";
  import NodeSwitch from "./NodeSwitch.svelte";

  let { title, amounts, hasSwitches = false }: {
    title: string;
    amounts: readonly number[];
    /** Puts a button under each bar, where no other figure has one for the node. */
    hasSwitches?: boolean;
  } = $props();
  const { scene } = useView();
  const most = $derived(Math.max(1, ...amounts));
</script>

<div class="shares" data-figure="shares">
  <ul>
    {#each amounts as amount, node (node)}
      <li>
        <span class="bar" style:height="{(2.4 * amount) / most}em" style:margin-top="{2.4 - (2.4 * amount) / most}em"></span>
        {#if hasSwitches}<NodeSwitch {node} />{/if}
        <span>{#if !hasSwitches}<b class="b">{nameIn(scene, node)}</b>{/if} {amount}</span>
      </li>
    {/each}
  </ul>
  <div class="m">{title}</div>
</div>

<style>
  .shares {
    text-align: center;
  }
  ul {
    display: flex;
    justify-content: center;
    align-items: end;
    gap: 0.5em;
  }
  li {
    display: grid;
    justify-items: center;
    gap: 2px;
    flex: 0 1 3.9em;
    white-space: nowrap;
  }
  .bar {
    width: 100%;
    background: var(--edge);
    border-bottom: 1px solid var(--edge);
  }
</style>
