<!-- The lanes of time: of the run, or of the last minute of a live cluster. -->
<script lang="ts">
  import { useView } from "../context.ts";
  import PartMissing from "../parts/PartMissing.svelte";
  import Lanes from "./Lanes.svelte";

  const { scene } = useView();
</script>

{#if scene.mode === "live" && scene.live}{const live = $derived(scene.live)}{#await import("./LiveLanes.svelte") then { default: LiveLanes }}<LiveLanes {live} />{:catch}<PartMissing />{/await}{:else}<Lanes />{/if}
