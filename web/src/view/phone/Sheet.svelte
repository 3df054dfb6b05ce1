<!-- The sheet: tabs over the composer; low, middle or full. -->
<script lang="ts">
  import { t } from "../../messages/later.ts";
  import ConsolePanel from "../console/ConsolePanel.svelte";
  import { useView } from "../context.ts";
  import KeyColumn from "../key/KeyColumn.svelte";
  import LiveColumn from "../live/LiveColumn.svelte";
  import MemberList from "../live/MemberList.svelte";
  import { nameIn } from "../names.ts";
  import NodeColumn from "../node/NodeColumn.svelte";
  import Tabs from "../parts/Tabs.svelte";
  import RequestList from "../request/RequestList.svelte";
  import RequestView from "../request/RequestView.svelte";
  import Composer from "../stage/Composer.svelte";
  import FaultKeys from "../stage/FaultKeys.svelte";
  import Matrix from "../stage/Matrix.svelte";
  import Quorum from "../stage/Quorum.svelte";
  import PartMissing from "../parts/PartMissing.svelte";
  import { ui, type SheetTab } from "../ui.svelte.ts";

  const { scene, actions } = useView();
  type Height = "low" | "middle" | "full";
  const order: readonly Height[] = ["low", "middle", "full"];
  let height = $state<Height>("middle");
  let dragFrom: number | null = null;
  const tabs = $derived<{ id: SheetTab; name: string }[]>([
    ...(scene.mode === "simulated" ? [{ id: "lesson" as const, name: t("lesson.label") }, { id: "console" as const, name: t("nav.console") }] : []),
    { id: "key", name: t("sheet.key") },
    { id: "request", name: t("sheet.request") },
    { id: "node", name: scene.selectedNode === null ? t("sheet.node") : t("node.title", { node: nameIn(scene, scene.selectedNode) }) },
    { id: "members", name: t("sheet.members") },
    ...(scene.mode === "simulated" ? [{ id: "faults" as const, name: t("sheet.faults") }] : []),
  ]);
  const tab = $derived(tabs.some((one) => one.id === ui.tab) ? ui.tab : "key");

  function change(by: number): void {
    height = order[Math.min(order.length - 1, Math.max(0, order.indexOf(height) + by))] ?? height;
  }

  function release(event: PointerEvent): void {
    const moved = dragFrom === null ? 0 : event.clientY - dragFrom;
    dragFrom = null;
    // A tap goes up, and from the top back to the middle; a drag goes where it went.
    change(Math.abs(moved) < 8 ? (height === "full" ? -1 : 1) : moved < 0 ? 1 : -1);
  }

  function press(event: KeyboardEvent): void {
    const by = event.key === "ArrowUp" ? 1 : event.key === "ArrowDown" ? -1 : event.key === "Enter" || event.key === " " ? (height === "full" ? -1 : 1) : 0;
    if (by !== 0) {
      event.preventDefault();
      event.stopPropagation();
      change(by);
    }
  }
</script>

<aside class="sheet {height}" aria-label={t("sheet.label")}>
  <button
    type="button"
    class="grip"
    aria-label={t(height === "full" ? "sheet.lower" : "sheet.taller")}
    onpointerdown={(event) => {
      dragFrom = event.clientY;
      event.currentTarget.setPointerCapture(event.pointerId);
    }}
    onpointerup={release}
    onkeydown={press}><svg width="36" height="4" aria-hidden="true"><rect width="36" height="3" rx="1.5" fill="var(--edge)" /></svg></button
  >
  <Tabs {tabs} chosen={tab} onchoose={(id) => { ui.tab = id; if (height === "low") height = "middle"; }} />
  <div class="panel" id="panel" role="tabpanel" aria-labelledby="tab-{tab}" tabindex="0">
    {#if tab === "lesson"}
      {#if scene.lesson !== null}
        {#await import("../lesson/LessonNote.svelte") then { default: LessonNote }}<LessonNote lesson={scene.lesson} />{:catch}<PartMissing />{/await}
      {:else}
        <h1>{t("nav.lessons")}</h1>
        <p class="m">{t("lesson.about")}</p>
        <button type="button" class="ul" onclick={() => actions.lesson({ kind: "open", name: null })}>{t("lesson.open")}</button>
      {/if}
    {:else if tab === "console"}
      <ConsolePanel />
    {:else if tab === "key"}
      {#if scene.mode === "live"}<LiveColumn isRoomy />{:else}<KeyColumn isRoomy />{/if}
    {:else if tab === "request"}
      <div class="flush"><RequestView isFlowing /></div>
      <RequestList />
    {:else if tab === "node"}
      <NodeColumn />
    {:else if tab === "members"}
      <h1 class="hidden-text">{t("sheet.members")}</h1>
      <h2>{t("sheet.members")}<span class="end">{t(scene.mode === "live" ? "live.requests" : "table.partitions")}</span></h2>
      <MemberList isRoomy />
      {#if scene.mode === "simulated" && (scene.picture?.nodes.length ?? 0) <= 12}<section><Matrix /></section>{/if}
      <section class="quorum"><Quorum isRoomy /></section>
    {:else}
      <h1 class="hidden-text">{t("sheet.faults")}</h1>
      <FaultKeys isRoomy />
    {/if}
  </div>
  {#if scene.mode === "simulated" && tab !== "console"}<Composer isCompact />{/if}
</aside>

<style>
  .sheet {
    --casing: var(--raised);
    position: absolute;
    left: 0;
    right: 0;
    bottom: 0;
    height: calc(100dvh - 100px - clamp(240px, 41.7dvh, 352px));
    background: var(--raised);
    border-top: 1px solid var(--rule);
    display: flex;
    flex-direction: column;
    transition: height var(--sheet-time) var(--ease);
    z-index: 4;
    container-type: inline-size;
  }
  .panel :global(.kbd) {
    display: none;
  }
  .panel :global(.ul),
  .panel :global(.look) {
    min-height: 44px;
  }
  /* Taller than its word; the line stays under the word. */
  .panel :global(.ul) {
    border: 0;
    background: linear-gradient(var(--edge), var(--edge)) 0 calc(50% + 12px) / 100% 1px no-repeat;
  }
  .panel :global(.look) {
    min-width: 44px;
    margin-block: -12px;
  }
  .low {
    height: 130px;
  }
  .full {
    height: calc(100dvh - 48px);
  }
  .grip {
    height: 24px;
    margin: -6px auto -8px;
    width: 88px;
    flex: none;
    display: flex;
    align-items: center;
    justify-content: center;
    touch-action: none;
    position: relative;
  }
  .panel {
    flex: 1;
    min-height: 0;
    overflow: hidden auto;
    padding: 14px 16px;
  }
  .panel:focus-visible {
    outline-offset: -2px;
  }
  .low .panel {
    display: none;
  }
  .flush {
    margin: -14px -16px 16px;
  }
  .quorum {
    display: flex;
  }
  /* Too low for one column: the sheet stands beside the stage, or, with no room for that either, in a page that scrolls. */
  @media (max-height: 559px) {
    .sheet,
    .low,
    .full {
      position: static;
      height: auto;
      min-height: 0;
    }
    .grip {
      display: none;
    }
    .low .panel {
      display: block;
    }
  }
  @media (max-height: 559px) and (min-width: 600px) {
    .sheet {
      border-top: 0;
      border-left: 1px solid var(--rule);
    }
  }
  @media (max-height: 559px) and (max-width: 599px) {
    .sheet {
      height: 340px;
    }
  }
</style>
