<!-- A bar for each node. -->
<script lang="ts">
  import { useView } from "../../context.ts";
  import { nameIn } from "../../names.ts";

  let { title, amounts, unit = "" }: { title: string; amounts: readonly number[]; unit?: string } = $props();
  const { scene } = useView();
  const most = $derived(Math.max(1, ...amounts));
</script>

<div class="shares" data-figure="shares">
  <ul>
    {#each amounts as amount, node (node)}
      <li><span class="bar" style:height="{(2.4 * amount) / most}em"></span><span><b class="b">{nameIn(scene, node)}</b> {amount}{unit}</span></li>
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
    height: 3.9em;
  }
  li {
    display: grid;
    width: 3.9em;
    white-space: nowrap;
  }
  .bar {
    background: var(--edge);
    border-bottom: 1px solid var(--edge);
  }
</style>
