<!-- Faults on the selected node, each a button with its key. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { useView } from "../context.ts";
  import { faultsOf } from "../faults.ts";
  import { nameIn } from "../names.ts";

  let { isRoomy = false, isRow = false }: { isRoomy?: boolean; isRow?: boolean } = $props();
  const view = useView();
  const faults = $derived(faultsOf(view));
  const selected = $derived(view.scene.selectedNode);
</script>

<div class={["faults t12", { roomy: isRoomy, "in-row": isRow }]} role="group" aria-labelledby="faults-title">
  <b id="faults-title" class="b">{selected === null ? t("faults.none") : t("faults.title", { node: nameIn(view.scene, selected) })}</b>
  {#each faults as fault (fault.id)}
    <button type="button" onclick={fault.act} aria-keyshortcuts={fault.shortcut} data-fault={fault.id} title={fault.id === "halves" ? t("stage.drawCut") : undefined}>
      <span>{fault.label}</span><span class="kbd" aria-hidden="true">{fault.cap}</span>
    </button>
  {/each}
  {#if selected === null}<span class="m">{t("faults.pick")}</span>{/if}
</div>

<style>
  .faults {
    display: flex;
    flex-direction: column;
    align-items: flex-end;
  }
  b {
    margin-bottom: 4px;
  }
  button {
    display: flex;
    align-items: center;
    gap: 9px;
    min-height: 24px;
  }
  button:hover span:first-child {
    text-decoration: underline;
    text-underline-offset: 3px;
  }
  .in-row {
    flex-flow: row wrap;
    align-items: baseline;
    column-gap: 16px;
    margin-bottom: 8px;
  }
  .roomy {
    align-items: stretch;
    font-size: 13px;
  }
  .roomy button {
    justify-content: space-between;
    min-height: 44px;
    border-top: 1px solid var(--hair);
  }
</style>
