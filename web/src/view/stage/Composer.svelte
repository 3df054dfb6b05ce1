<!-- One request: verb, key, value, the node to ask, and how many must answer. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import type { Verb } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import { sentenceOf } from "../trouble.ts";
  import { nameIn, verbName } from "../names.ts";

  let { isCompact = false, hasQuorum = !isCompact }: {
    isCompact?: boolean;
    /** Of the request; without it, that of the keyspace counts. */
    hasQuorum?: boolean;
  } = $props();
  const { scene, actions, say } = useView();
  const verbs: readonly Verb[] = ["put", "get", "del"];
  const draft = $derived(scene.draft);
  const nodes = $derived(scene.picture?.nodes ?? []);
  const trouble = $derived(scene.fieldTrouble);
  const quorum = $derived(draft.verb === "get" ? (draft.r ?? scene.picture?.keyspace.r ?? 1) : (draft.w ?? scene.picture?.keyspace.w ?? 1));
  const most = $derived(scene.picture?.keyspace.n ?? 1);
  const choices = $derived(Array.from({ length: most }, (_, index) => index + 1));

  function send(event: SubmitEvent): void {
    event.preventDefault();
    if (actions.send()) {
      say(t("say.sent", { verb: verbName(draft.verb), key: draft.key, node: nameIn(scene, draft.through) }));
    }
  }

  function setQuorum(value: number): void {
    actions.setDraft(draft.verb === "get" ? { r: value } : { w: value });
  }
</script>

<form class={["composer", { compact: isCompact }]} onsubmit={send} aria-label={t("composer.label")} novalidate>
  {#if isCompact}
    <select class="field-in b" aria-label={t("composer.label")} value={draft.verb} onchange={(event) => actions.setDraft({ verb: verbs.find((verb) => verb === event.currentTarget.value) ?? "put" })}>
      {#each verbs as verb (verb)}<option value={verb}>{verbName(verb)}</option>{/each}
    </select>
  {:else}
    <div class="verbs" role="group" aria-label={t("composer.label")}>
      {#each verbs as verb (verb)}
        <button type="button" class={{ on: draft.verb === verb }} aria-pressed={draft.verb === verb} onclick={() => actions.setDraft({ verb })}>{verbName(verb)}</button>
      {/each}
    </div>
  {/if}
  <label class="field wide">
    <span class={{ "hidden-text": isCompact }}>{t("composer.key")}</span>
    <input
      id="composer-key"
      class="field-in"
      value={draft.key}
      autocomplete="off"
      spellcheck="false"
      aria-invalid={trouble?.field === "key"}
      aria-describedby={trouble ? "composer-trouble" : undefined}
      oninput={(event) => actions.setDraft({ key: event.currentTarget.value })}
    />
  </label>
  {#if draft.verb === "put"}
    <label class="field wide">
      <span class={{ "hidden-text": isCompact }}>{t("composer.value")}</span>
      <input
        id="composer-value"
        class="field-in"
        value={draft.value}
        autocomplete="off"
        spellcheck="false"
        aria-invalid={trouble?.field === "value"}
        aria-describedby={trouble ? "composer-trouble" : undefined}
        oninput={(event) => actions.setDraft({ value: event.currentTarget.value })}
      />
    </label>
  {/if}
  <label class="field">
    <span>{t("composer.through")}</span>
    <select class="field-in" value={draft.through} onchange={(event) => actions.setDraft({ through: Number(event.currentTarget.value) })}>
      {#each nodes as node, index (node.name)}<option value={index}>{nameIn(scene, index)}</option>{/each}
    </select>
  </label>
  {#if hasQuorum && scene.picture?.keyspace.mode !== "strong"}
    <label class="field">
      <span>{draft.verb === "get" ? "R" : "W"}</span>
      <select class="field-in" value={quorum} onchange={(event) => setQuorum(Number(event.currentTarget.value))}>
        {#each choices as count (count)}<option value={count}>{count}</option>{/each}
      </select>
    </label>
  {/if}
  <span class="grow"></span>
  <button type="submit" class="primary">{t("composer.send")}</button>
  {#if trouble}
    <p id="composer-trouble" class="trouble t12 c-down" role="alert">{sentenceOf(trouble.trouble)}</p>
  {/if}
</form>

<style>
  .composer {
    position: relative;
    height: 52px;
    border-bottom: 1px solid var(--hair);
    display: flex;
    align-items: center;
    padding: 0 24px;
    gap: 18px;
    white-space: nowrap;
  }
  .verbs {
    display: flex;
    gap: 14px;
    color: var(--muted);
  }
  .verbs button {
    min-height: 24px;
    min-width: 24px;
  }
  .verbs .on {
    color: var(--ink);
    font-weight: 600;
    box-shadow: 0 2px 0 var(--ink);
  }
  .field {
    display: flex;
    align-items: center;
    gap: 8px;
    min-width: 0;
  }
  .field span {
    color: var(--muted);
    font-size: 12px;
  }
  /* Only what is typed gives way; words of a choice stay whole. */
  .field:not(.wide) {
    flex: none;
  }
  .wide {
    flex: 0 1 auto;
  }
  .wide input {
    max-width: 168px;
  }
  .trouble {
    position: absolute;
    left: 24px;
    top: 53px;
    background: var(--bg);
    padding: 4px 8px 4px 0;
    z-index: 2;
  }
  /* Where the words of all fields do not fit beside them, those of what is typed are only read aloud. */
  @media (min-width: 900px) and (max-width: 980px) {
    .composer {
      gap: 12px;
    }
    .wide {
      min-width: 52px;
    }
    .wide span {
      position: absolute;
      clip-path: inset(50%);
    }
  }
  .compact {
    height: 60px;
    border: 0;
    border-top: 1px solid var(--hair);
    background: var(--raised);
    padding: 0 16px;
    gap: 10px;
  }
  .compact .wide {
    min-width: 44px;
  }
  .compact .wide input {
    max-width: 100%;
  }
  .compact .wide:nth-of-type(1) {
    max-width: 124px;
  }
  .compact .wide:nth-of-type(2) {
    max-width: 84px;
  }
  /* A field for thumbs is taller than its word; the line stays under the word. */
  .compact .field-in {
    height: 44px;
    min-width: 44px;
    border: 0;
    background: linear-gradient(var(--edge), var(--edge)) 0 33px / 100% 1px no-repeat;
  }
  .compact .primary {
    padding: 13px 14px;
  }
  @container (max-width: 380px) {
    .compact .field:last-of-type span {
      position: absolute;
      width: 1px;
      height: 1px;
      overflow: hidden;
      clip-path: inset(50%);
    }
  }
  .compact .trouble {
    top: auto;
    bottom: 60px;
    left: 0;
    right: 0;
    padding: 6px 16px;
    background: var(--raised);
    white-space: normal;
  }
</style>
