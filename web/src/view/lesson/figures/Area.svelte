<!-- The room that the stage has left, for a figure that is drawn to fit it. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import type { Room } from "../../geometry/figure.ts";

  let { name, least = "12em", children }: { name: string; least?: string; children: Snippet<[Room]> } = $props();
  let width = $state(0);
  let height = $state(0);
  let em = $state(0);
</script>

<div class="area" data-figure={name} style:min-height={least} bind:clientWidth={width} bind:clientHeight={height}>
  <div class="em" bind:clientWidth={em}></div>
  {#if width > 0 && height > 0 && em > 0}<div class="inside">{@render children({ width, height, em })}</div>{/if}
</div>

<style>
  .area {
    position: relative;
    flex: 1;
    max-height: 32em;
  }
  .em {
    width: 1em;
  }
  .inside {
    position: absolute;
    inset: 0;
  }
</style>
