<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { useView } from "../context.ts";
  import { isPlain } from "../kinds.ts";
  import PartMissing from "../parts/PartMissing.svelte";
  import { ui } from "../ui.svelte.ts";
  import Transport from "./Transport.svelte";
  import VerdictLine from "./VerdictLine.svelte";

  const { scene } = useView();
</script>

<section class="dock" aria-label={t("time.label")}>
  <Transport />
  {#if ui.isShort || isPlain(scene)}
    <!-- Both are under a tab. -->
  {:else if scene.lesson !== null}
    <div class="body">{#await import("../lesson/LessonNote.svelte") then { default: LessonNote }}<LessonNote lesson={scene.lesson} />{:catch}<PartMissing />{/await}</div>
  {:else}
    <div class="body">{#await import("./TimeLanes.svelte") then { default: TimeLanes }}<TimeLanes />{:catch}<PartMissing />{/await}</div>
  {/if}
  {#if !isPlain(scene) || (scene.verdict?.violations.length ?? 0) > 0}<VerdictLine />{/if}
</section>

<style>
  .dock {
    grid-column: 1 / -1;
    border-top: 1px solid var(--hair);
    display: flex;
    flex-direction: column;
    margin: 0;
    min-width: 0;
    min-height: 0;
    /* What the checkers say stays in sight in a window in which the page scrolls. */
    position: sticky;
    bottom: 0;
    background: var(--bg);
    z-index: 3;
  }
  .body {
    padding: 14px 24px 0;
    height: 103px;
    flex: none;
  }
</style>
