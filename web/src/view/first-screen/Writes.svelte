<!-- The latest writes: which nodes took a copy, and what the client was told. -->
<script lang="ts">
  import { t } from "../../messages/figures.ts";
  import type { Write } from "../../model/first-screen.svelte.ts";
  import { useScene } from "../context.ts";
  import { nameIn } from "../names.ts";

  let { writes }: { writes: readonly Write[] } = $props();
  const scene = useScene();
  const RESULTS = {
    done: ["first.stored", "c-owner"],
    notDone: ["first.failed", "c-down"],
    unknown: ["first.unknown", "c-down"],
    retried: ["first.retried", "m"],
  } as const;
</script>

<table>
  <thead>
    <tr class="m"><th scope="col">{t("first.write")}</th><th scope="col" class="copies">{t("first.copies")}</th><th scope="col" class="r">{t("first.result")}</th></tr>
  </thead>
  <tbody>
    {#each writes as { number, key, outcome, owners, copies, dead } (number)}
      <tr data-write={number} data-outcome={outcome}>
        <td>put <b class="b">{key}</b></td>
        <td>
          {#each owners as node (node)}
            {const hasCopy = $derived(copies.some((copy) => copy.node === node))}
            {const isDead = $derived(dead.includes(node))}
            <span class="disc {hasCopy ? 'copy' : isDead ? 'dead' : 'missed'}">{nameIn(scene, node)}</span>
            {#if !hasCopy}<span class="hidden-text">{t(isDead ? "first.dead" : "first.missed")}</span>{/if}
          {/each}
          {#each copies as { node, hintFor }, index (index)}
            {#if hintFor !== null}<span class="disc hint">{nameIn(scene, node)} {t("first.for", { node: nameIn(scene, hintFor) })}</span>{/if}
          {/each}
        </td>
        <td class="r b {RESULTS[outcome][1]}">{t(RESULTS[outcome][0])}</td>
      </tr>
    {/each}
  </tbody>
</table>

<style>
  table {
    width: 100%;
    border-collapse: collapse;
    font-size: 0.88em;
    text-align: left;
    white-space: nowrap;
  }
  th {
    font-size: 0.9em;
    font-weight: 400;
  }
  .copies {
    width: 50%;
  }
  td {
    height: 2.3em;
    border-top: 1px solid var(--hair);
  }
  .disc {
    display: inline-block;
    min-width: 1.65em;
    border: 1px solid transparent;
    border-radius: 1em;
    font-size: 0.9em;
    font-weight: 600;
    line-height: 1.5;
    text-align: center;
  }
  .copy {
    background: var(--owner);
    color: var(--on-role);
  }
  .dead,
  .missed {
    border: 1px dashed;
    color: var(--muted);
  }
  .dead {
    color: var(--down);
  }
  .hint {
    margin-right: 2px;
    padding: 0 0.35em;
    border-color: var(--hint);
    background: var(--hint-fill);
    color: var(--on-hint);
  }
</style>
