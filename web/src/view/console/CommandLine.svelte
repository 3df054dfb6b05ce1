<!-- The console's input, with its hints and the buttons that a phone needs in place of keys. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import { t } from "../../messages/console.ts";
  import type { Console } from "../../model/console/console.svelte.ts";

  let { model, prompt, chooser, field = $bindable(), onsubmit }: {
    model: Console;
    prompt: string;
    chooser: Snippet | undefined;
    field: HTMLTextAreaElement | undefined;
    onsubmit: () => void;
  } = $props();
  const hint = $derived(model.hint);

  // Svelte's types lack this attribute of a textarea.
  $effect(() => field?.setAttribute("autocorrect", "off"));
  // On a phone the keyboard would cover the picture. Among tabs, the arrow keys must keep working.
  $effect(() => {
    if (!matchMedia("(pointer: coarse)").matches && document.activeElement?.role !== "tab") field?.focus();
  });

  function submit(): void {
    model.submit();
    onsubmit();
  }

  function complete(name: string): void {
    model.input = `${name} `;
    field?.focus();
  }

  function press(event: KeyboardEvent): void {
    if (event.isComposing || event.shiftKey) return;
    const completion = hint?.kind === "names" ? hint.names[0] : undefined;
    const isArrow = event.key === "ArrowUp" || event.key === "ArrowDown";
    if (event.key === "Enter") submit();
    else if (event.key === "Tab" && completion !== undefined) complete(completion);
    else if (isArrow && !model.input.includes("\n")) model.recall(event.key === "ArrowUp" ? "older" : "newer");
    else return;
    event.preventDefault();
  }
</script>

<div class="line">
  <span class="mono m prompt" id="console-prompt">{prompt}</span>
  <textarea
    class="mono"
    rows="1"
    aria-label={t("console.input")}
    aria-describedby="console-prompt console-hint"
    aria-invalid={model.refusal !== null}
    placeholder={t("console.input")}
    autocapitalize="off"
    autocomplete="off"
    spellcheck="false"
    enterkeyhint="send"
    bind:this={field}
    bind:value={model.input}
    oninput={() => (model.refusal = null)}
    onkeydown={press}
  ></textarea>
  <button type="button" class="primary" onclick={submit}>{t("console.run")}</button>
</div>
<div class="tools t12">
  {@render chooser?.()}
  <div class="hint m" id="console-hint">
    {#if model.refusal !== null}
      <p class="c-down" role="alert">{model.refusal.kind === "quotes" ? t("console.quotes", model.refusal) : t("console.tooLong", model.refusal)}</p>
    {:else if hint?.kind === "names"}
      <p class="names">{#each hint.names as name (name)}<button type="button" class="mono" lang="en" onclick={() => complete(name)}>{name}</button>{/each}</p>
    {:else if hint}
      <p class="mono" lang="en">{hint.name}{#each hint.parts as part, index (index)}<span class={{ b: index === hint.current, "c-ink": index === hint.current }}>{` ${part}`}</span>{/each}</p>
    {/if}
  </div>
  <button type="button" class="arrow" aria-label={t("console.older")} title={t("console.older")} onclick={() => model.recall("older")}>↑</button>
  <button type="button" class="arrow" aria-label={t("console.newer")} title={t("console.newer")} onclick={() => model.recall("newer")}>↓</button>
</div>

<style>
  .line {
    display: flex;
    align-items: center;
    gap: 8px;
    padding: 8px 0 4px;
    border-top: 1px solid var(--hair);
  }
  .prompt {
    max-width: 45%;
    overflow-wrap: anywhere;
  }
  textarea {
    flex: 1;
    min-width: 0;
    max-height: 108px;
    padding: 4px;
    line-height: 20px;
    color: inherit;
    background: var(--band);
    border: 0;
    border-bottom: 1px solid var(--edge);
    border-radius: 0;
    outline-offset: 0;
    resize: none;
    field-sizing: content;
  }
  textarea::placeholder {
    color: var(--quiet);
  }
  .tools {
    --size: 28px;
    display: flex;
    align-items: center;
  }
  .tools button {
    flex: none;
    min-width: var(--size);
    height: var(--size);
    outline-offset: -2px;
  }
  .hint {
    flex: 1;
    min-width: 0;
    overflow-wrap: anywhere;
  }
  .names {
    display: flex;
    gap: 12px;
    overflow-x: auto;
    scrollbar-width: none;
  }
  .names :first-child {
    color: var(--ink);
    font-weight: 600;
  }
  .arrow {
    font-size: 15px;
    text-align: center;
  }
  @media (pointer: coarse) {
    .tools {
      --size: 44px;
    }
    .primary {
      min-height: 44px;
    }
    /* Safari zooms in on a field with smaller text. */
    textarea {
      font-size: 16px;
      padding-block: 11px;
    }
  }
</style>
