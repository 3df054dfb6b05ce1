<!-- Three columns and a dock; in a small window and in the plain playground the left column becomes a tab of the right one. -->
<script lang="ts">
  import { t } from "../messages/index.svelte.ts";
  import { useView } from "./context.ts";
  import { isPassing, sentenceOf } from "./trouble.ts";
  import Dock from "./dock/Dock.svelte";
  import Header from "./Header.svelte";
  import KeyColumn from "./key/KeyColumn.svelte";
  import { isPlain } from "./kinds.ts";
  import { nameIn } from "./names.ts";
  import NoNode from "./node/NoNode.svelte";
  import Composer from "./stage/Composer.svelte";
  import FaultKeys from "./stage/FaultKeys.svelte";
  import Matrix from "./stage/Matrix.svelte";
  import Quorum from "./stage/Quorum.svelte";
  import Stage from "./stage/Stage.svelte";
  import Tabs from "./parts/Tabs.svelte";
  import { ui } from "./ui.svelte.ts";
  import PartMissing from "./parts/PartMissing.svelte";

  const { scene } = useView();
  const isTabbed = $derived(ui.isNarrow || isPlain(scene));
  const isRequest = $derived(scene.view === "request");
  /** Two rings take the left column's room, and the right one has what is done to both. */
  const isTwofold = $derived(scene.twin !== null && !isRequest);
  const isConsole = $derived(ui.tab === "console" && scene.mode === "simulated");
  const isLost = $derived(scene.live?.status === "lost" && scene.picture !== null);
  const tabs = $derived([
    ...(ui.isShort && scene.lesson !== null ? [{ id: "lesson" as const, name: t("lesson.label") }] : []),
    { id: "key" as const, name: t("sheet.key") },
    { id: "node" as const, name: scene.selectedNode === null ? t("sheet.node") : t("node.title", { node: nameIn(scene, scene.selectedNode) }) },
    { id: "members" as const, name: t("sheet.cluster") },
    ...(ui.isShort || isPlain(scene) ? [{ id: "time" as const, name: t("time.label") }] : []),
  ]);
  const isLecture = $derived(ui.isLecture && !ui.isShort);
  const usualTab = $derived(scene.lesson?.isAboutNode === true && scene.selectedNode !== null ? "node" : "key");
  const tab = $derived(tabs.some((one) => one.id === ui.tab) ? ui.tab : usualTab);
  const notPossible = $derived(scene.trouble && isPassing(scene.trouble) ? scene.trouble : null);
</script>

{#snippet keyColumn()}
  {#if isRequest}{#await import("./request/RequestList.svelte") then { default: RequestList }}<RequestList />{:catch}<PartMissing />{/await}{:else if scene.mode === "live"}{#await import("./live/LiveColumn.svelte") then { default: LiveColumn }}<LiveColumn />{:catch}<PartMissing />{/await}{:else}<KeyColumn />{/if}
{/snippet}

{#snippet nodeColumn()}
  {#if scene.selectedNode === null}<NoNode />{:else}{#await import("./node/NodeColumn.svelte") then { default: NodeColumn }}<NodeColumn />{:catch}<PartMissing />{/await}{/if}
{/snippet}

<div class={["app", { narrow: isTabbed, medium: !ui.isWide, lost: isLost, lecture: isLecture, alone: scene.selectedNode === null && !isConsole, "with-console": isConsole, twofold: isTwofold }]}>
  <Header />
  <main class={["main", { request: isRequest }]}>
    {#if isRequest}
      {#await import("./request/RequestView.svelte") then { default: RequestView }}<RequestView />{:catch}<PartMissing />{/await}
    {:else if isTwofold}
      {#await import("./compare/SideBySide.svelte") then { default: SideBySide }}<SideBySide />{:catch}<PartMissing />{/await}
    {:else}
      {#if ui.isTable}{#await import("./stage/StageTable.svelte") then { default: StageTable }}<StageTable />{:catch}<PartMissing />{/await}{:else}<Stage />{/if}
      <div class="first-row">
        {#if scene.mode === "live"}{#await import("./live/ConnectionLine.svelte") then { default: ConnectionLine }}<ConnectionLine />{:catch}<PartMissing />{/await}{:else}<Composer />{/if}
        {#if notPossible}<p class="{notPossible.code === "putAgain" ? "m" : "c-down"} t12 not-possible" role="alert">{sentenceOf(notPossible)}</p>{/if}
      </div>
    {/if}
  </main>
  {#if !isTwofold && !isTabbed}
    <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
    <aside class="left" aria-label={t(isRequest ? "requests.title" : "sheet.key")} tabindex="0">{@render keyColumn()}</aside>
  {/if}
  {#if isConsole}
    <aside class="right" aria-label={t("nav.console")}>
      <button type="button" class="ul t12 m close" onclick={() => ui.toggleConsole()}>{t("nav.close")}</button>
      <!-- In these layouts it covers the column that has the faults. -->
      {#await import("./console/ConsolePanel.svelte") then { default: ConsolePanel }}
        <ConsolePanel hasTitle>{#if (ui.isNarrow || isTwofold) && scene.selectedNode !== null}<FaultKeys isRow />{/if}</ConsolePanel>
      {:catch}<PartMissing />{/await}
    </aside>
  {:else if isTwofold}
    <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
    <aside class="right" aria-label={t("compare.hand")} tabindex="0">{#await import("./compare/BothHands.svelte") then { default: BothHands }}<BothHands />{:catch}<PartMissing />{/await}</aside>
  {:else if !isTabbed}
    {#if !isRequest}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
      <aside class="right" aria-label={t("sheet.node")} tabindex="0">{@render nodeColumn()}</aside>
    {/if}
  {:else}
    <aside class="right tabbed" aria-label={t("sheet.label")}>
      {#if !isRequest}<Tabs {tabs} chosen={tab} onchoose={(id) => (ui.tab = id)} />{/if}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
      <div class="panel" id="panel" role={isRequest ? "group" : "tabpanel"} aria-labelledby={isRequest ? undefined : `tab-${tab}`} aria-label={isRequest ? t("requests.title") : undefined} tabindex="0">
        {#if isRequest || tab === "key"}
          <!-- Lessons invite the reader to break a node and to watch the key. -->
          {#if !isRequest && scene.lesson?.isAboutNode === false && scene.selectedNode !== null}<FaultKeys isRow />{/if}
          {@render keyColumn()}
        {:else if tab === "node"}
          {@render nodeColumn()}
        {:else if tab === "lesson" && scene.lesson !== null}
          {#await import("./lesson/LessonNote.svelte") then { default: LessonNote }}<LessonNote lesson={scene.lesson} />{:catch}<PartMissing />{/await}
        {:else if tab === "time"}
          <h1 class="hidden-text">{t("time.label")}</h1>
          {#await import("./dock/TimeLanes.svelte") then { default: TimeLanes }}<TimeLanes />{:catch}<PartMissing />{/await}
        {:else}
          <h1 class="hidden-text">{t("sheet.cluster")}</h1>
          <div class="instruments">
            {#if scene.mode === "simulated" && (scene.picture?.nodes.length ?? 0) <= 12}<div class="matrix"><Matrix /></div>{/if}
            <Quorum />
          </div>
          {#if scene.mode === "simulated"}<section><FaultKeys isRoomy /></section>{/if}
        {/if}
      </div>
    </aside>
  {/if}
  <Dock />
</div>

<style>
  .app {
    --left: 304px;
    --right: 424px;
    /* Lower than this nothing could be read: then the page scrolls. */
    height: max(100dvh, 420px);
    display: grid;
    grid-template-columns: var(--left) minmax(0, 1fr) var(--right);
    grid-template-rows: 48px minmax(0, 1fr) auto;
  }
  .medium {
    --left: 272px;
    --right: 384px;
  }
  .narrow {
    --left: 120px;
    grid-template-columns: 0 minmax(0, 1fr) var(--right);
  }
  .lecture {
    grid-template-columns: 0 minmax(0, 1fr) auto;
  }
  .lecture > .left,
  .lecture.alone > .right {
    display: none;
  }
  .lecture > .main,
  .lecture > .right {
    zoom: 1.45;
  }
  .lecture > .right {
    width: 340px;
  }
  .twofold {
    --right: 264px;
    grid-template-columns: 0 minmax(0, 1fr) var(--right);
  }
  .main {
    grid-area: 2 / 2;
    position: relative;
    min-width: 0;
    min-height: 0;
  }
  .request {
    grid-column: 2 / -1;
  }
  .twofold.with-console {
    --right: 320px;
  }
  .with-console .request {
    grid-column: 2;
  }
  .with-console .right {
    position: relative;
  }
  .close {
    position: absolute;
    right: 24px;
  }
  .narrow .request {
    grid-column: 1 / 3;
  }
  .first-row {
    position: absolute;
    left: 0;
    right: 0;
    top: 0;
  }
  /* Above the instruments in the corners: words never lie on words. */
  .not-possible {
    position: relative;
    padding: 4px 24px;
    background: var(--bg);
    border-bottom: 1px solid var(--hair);
  }
  .left {
    grid-area: 2 / 1;
    padding: 20px 24px;
    border-right: 1px solid var(--hair);
    overflow: hidden auto;
    scrollbar-width: thin;
    scrollbar-color: var(--hair) transparent;
  }
  .right {
    grid-area: 2 / 3;
    padding: 20px 24px;
    border-left: 1px solid var(--hair);
    overflow: hidden auto;
    scrollbar-width: thin;
    scrollbar-color: var(--hair) transparent;
  }
  .left:focus-visible,
  .right:focus-visible,
  .panel:focus-visible {
    outline-offset: -2px;
  }
  .tabbed {
    padding: 0;
    display: flex;
    flex-direction: column;
    overflow: hidden;
  }
  .panel {
    flex: 1;
    min-height: 0;
    overflow: hidden auto;
    padding: 16px 24px;
  }
  .matrix {
    flex: 1;
  }
  .instruments {
    display: flex;
    flex-wrap: wrap;
    gap: 12px;
    justify-content: space-between;
  }
  /* What is shown is the last that came: only the clock still speaks. */
  .lost .main,
  .lost .left,
  .lost .right {
    --ink: var(--quiet);
    --muted: var(--quiet);
    --owner: var(--quiet);
    --hint: var(--quiet);
    --hint-fill: var(--quiet);
    --down: var(--quiet);
    --flight: var(--quiet);
    --conflict: var(--quiet);
    --on-hint: var(--on-role);
    color: var(--quiet);
  }
  @media (max-height: 840px) {
    .left,
    .right:not(.tabbed) {
      padding-top: 14px;
    }
  }
</style>
