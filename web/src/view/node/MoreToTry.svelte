<!-- What can be done to a node, its links and the cluster beyond the faults that have keys. -->
<script lang="ts">
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { nameIn } from "../names.ts";

  /** Without one, what concerns all. */
  let { node = null }: { node?: number | null } = $props();
  const { scene, actions } = useView();
  /** More links than these have no room. */
  const LINKS_MAX = 12;
  const nodes = $derived(scene.picture?.nodes ?? []);
  const summary = $derived(node === null ? undefined : nodes[node]);
  const others = $derived(nodes.flatMap((_, place) => (place === node ? [] : [place])));
  const isCut = (one: number, other: number): boolean =>
    scene.picture?.cuts.some(([from, to]) => (from === one && to === other) || (from === other && to === one)) === true;

  function powerCut(): void {
    for (const [place, { isRunning }] of nodes.entries()) if (isRunning) actions.fault({ kind: "crash", node: place, power: true });
  }
</script>

<section>
  <h2>{t("more.title")}</h2>
  {#if node !== null && summary?.isRunning}
    {#if others.length > 0 && others.length < LINKS_MAX}
      <div class="line" role="group" aria-label={t("more.link")}>
        <span class="m" aria-hidden="true">{t("more.link")}</span>
        {#each others as other (other)}
          {const isOff = $derived(isCut(node, other))}
          <button type="button" class="link" aria-pressed={isOff} onclick={() => actions.fault({ kind: isOff ? "heal" : "cut", one: [node], other: [other] })}>{nameIn(scene, other)}</button>
        {/each}
      </div>
    {/if}
    <label class="line"><span class="m">{t("more.slow")}</span><input type="number" min="0" max="60000" value={summary.slowMs} onchange={(event) => actions.slow(node, event.currentTarget.valueAsNumber)} /></label>
    <div class="line">
      <button type="button" class="ul" onclick={() => actions.fault({ kind: "crash", node, power: true })}>{t("more.power")}</button>
      <button type="button" class="ul" onclick={() => actions.fault({ kind: "wipe", node })}>{t("more.wipe")}</button>
      {#if nodes.length > 1}<button type="button" class="ul" onclick={() => actions.fault({ kind: "drain", node })}>{t("more.drain")}</button>{/if}
    </div>
  {/if}
  <div class="line">
    <button type="button" class="ul" data-act="add-node" onclick={() => actions.addNode()}>{t("more.addNode")}</button>
    <button type="button" class="ul" data-act="fill" onclick={() => actions.fill()}>{t("more.fill")}</button>
    <button type="button" class="ul" data-act="power-cut" onclick={powerCut}>{t("more.powerAll")}</button>
  </div>
</section>

<style>
  .line {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 4px 14px;
    min-height: 28px;
    font-size: 12px;
  }
  button {
    min-height: 24px;
  }
  .link {
    min-width: 24px;
    text-align: center;
    font-weight: 600;
  }
  .link[aria-pressed="true"] {
    text-decoration: line-through;
    text-decoration-thickness: 2px;
    color: var(--down);
  }
  input {
    width: 64px;
    min-height: 24px;
    border-bottom: 1px solid var(--edge);
  }
</style>
