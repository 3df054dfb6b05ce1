<script lang="ts">
  import type { NodeSummary } from "kvorum";
  import { number } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/later.ts";
  import { chooseNode } from "../choose.ts";
  import { useView } from "../context.ts";
  import { isDown, nameIn, stateName } from "../names.ts";
  import Icon from "../parts/Icon.svelte";

  let { isRoomy = false }: { isRoomy?: boolean } = $props();
  const view = useView();
  const { scene } = view;
  const nodes = $derived(scene.picture?.nodes ?? []);
  const reportOf = ({ name }: NodeSummary) => scene.live?.report?.nodes.find((one) => one.name === name);

  /** A live member that is simply up shows its address. */
  function stateOf(node: NodeSummary): string {
    const report = reportOf(node);
    if (node.state !== "up" || node.listen === "") return stateName(node);
    if (report?.answers === false) return t("copy.silent");
    return report?.refusing != null ? t("live.refusing") : report?.leaving === true ? t("live.leaving") : node.listen;
  }
</script>

<ul class={["rows", { roomy: isRoomy }]}>
  {#each nodes as node, index (node.name)}
    {const bad = $derived(isDown(node.state) || node.state === "suspect" || reportOf(node)?.answers === false || reportOf(node)?.refusing != null)}
    {const rate = $derived(scene.live?.rates[index] ?? null)}
    <li class="row">
      <Icon name={isDown(node.state) ? "down" : bad ? "unknown" : "check"} role={bad ? "down" : "ink"} size={14} />
      <button type="button" class="b" aria-pressed={scene.selectedNode === index} onclick={() => chooseNode(view, index)}>{nameIn(scene, index)}</button>
      <span class={bad ? "c-down" : "m"}>{stateOf(node)}</span>
      <span>{scene.live === null ? number(node.partitions) : rate === null ? "?" : number(Math.round(rate.asked))}</span>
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
