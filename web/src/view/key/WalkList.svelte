<script lang="ts">
  import type { KeyPicture, WalkStep } from "kvorum";
  import { t } from "../../messages/index.svelte.ts";
  import { chooseNode } from "../choose.ts";
  import { useView } from "../context.ts";
  import { stopRole, walkOf, type StopRole } from "../geometry/walk.ts";
  import { STOP_LOOKS } from "../stage/words.ts";
  import { isDown, nameIn } from "../names.ts";
  import Icon from "../parts/Icon.svelte";
  import { isStandIn, statusOf } from "./status.ts";

  let { key, isRoomy = false }: { key: KeyPicture; isRoomy?: boolean } = $props();
  const view = useView();
  const { scene } = view;
  const request = $derived(scene.requests.find((one) => one.number === scene.followed && one.key === key.key) ?? null);
  const subject = $derived({
    key,
    isDown: (node: number): boolean => isDown(scene.picture?.nodes[node]?.state),
    isInUse: (node: number): boolean => isStandIn(scene, key, node),
  });
  const rows = $derived(
    walkOf(subject)
      .map((step) => ({ step, role: stopRole(step, subject), status: statusOf(scene, key, step, request) })),
  );

  const WORDS = { owner: "walk.owner", down: "walk.ownerDown", hint: "walk.fallback", spare: "walk.fallback", fallbackDown: "walk.fallbackDown" } as const;

  /** Stopped, and not Down yet: two things, and failure detection lies between them. */
  function wordsOf(role: StopRole, { node }: WalkStep): string {
    const isStopped = scene.picture?.nodes[node]?.state === "stopped";
    return t(!isStopped ? WORDS[role] : role === "down" ? "walk.ownerStopped" : "walk.fallbackStopped");
  }
</script>

{#snippet list(shown: typeof rows)}
<ol class={["rows", { roomy: isRoomy, named: scene.mode === "live" }]}>
  {#each shown as { step, role, status } (step.node)}
    <li class="row">
      <span class="w7 c-{STOP_LOOKS[role]}">{#if step.role === "fallback"}<Icon name={role === "hint" ? "hint" : "fallback"} role={STOP_LOOKS[role]} size={12} />{:else}{step.place ?? ""}{/if}</span>
      <button type="button" class="b" onclick={() => chooseNode(view, step.node)}>{nameIn(scene, step.node)}</button>
      <span>{wordsOf(role, step)}</span>
      <span class="c-{status.role}">{status.text}</span>
    </li>
  {/each}
</ol>
{/snippet}
{@render list(rows.filter(({ step }) => step.role === "owner"))}
{#if rows.some(({ step }) => step.role !== "owner")}
  <h3 class="m t12">{t("walk.next")}</h3>
  {@render list(rows.filter(({ step }) => step.role !== "owner"))}
{/if}

<style>
  h3 {
    font-weight: 400;
    margin-top: 6px;
  }
  .row {
    grid-template-columns: 20px minmax(24px, auto) 1fr auto;
  }
  button {
    min-width: 24px;
    min-height: 24px;
    padding-right: 6px;
  }
  button:hover {
    text-decoration: underline;
    text-underline-offset: 3px;
  }
  .named button {
    min-width: 34px;
    padding-right: 8px;
  }
  .roomy button {
    min-height: 30px;
  }
  .roomy .row {
    min-height: 30px;
    font-size: 13px;
  }
</style>
