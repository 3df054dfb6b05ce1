<!-- The console of a simulated or a live cluster: the transcript, what it waits for, and the input. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import { t } from "../../messages/console.ts";
  import type { Console } from "../../model/console/console.svelte.ts";
  import CommandLine from "./CommandLine.svelte";
  import { promptOf } from "./prompt.ts";
  import Reply from "./Reply.svelte";

  let { model, nameOf, about, examples, isSimulated = false, chooser, waiting }: {
    model: Console;
    nameOf: (node: number) => string;
    about: string;
    /** Lines that a click puts into the input. */
    examples: readonly string[];
    /** Then advice takes the place of an error that names the server's flags, and a click follows it at once. */
    isSimulated?: boolean;
    /** Chooses the node. */
    chooser?: Snippet;
    /** Says why a reply takes long. */
    waiting?: Snippet;
  } = $props();
  const SHOWN_LENGTH_MAX = 1_000;
  const client = $derived(model.client);
  let field = $state<HTMLTextAreaElement>();
  let log = $state<HTMLElement>();
  let keep = $state<HTMLElement>();
  $effect(() => keep?.focus());

  /** The button that was pressed may vanish, so the focus returns to the input. */
  function act(what: () => unknown): void {
    what();
    field?.focus();
  }

  function selectStrong(line: string): void {
    // A paste is refused line by line, and all of those lines run again.
    const refused = model.entries.slice(model.entries.findLastIndex(({ note }) => note !== "needsStrong") + 1);
    model.run(["SELECT 1", ...(isSimulated ? refused.map(({ command }) => command?.line) : [])].join("\n"));
    if (!isSimulated) model.input = line;
  }

  function press(event: KeyboardEvent): void {
    const isCopying = field?.selectionStart !== field?.selectionEnd || getSelection()?.isCollapsed === false;
    const isCancel = event.key === "Escape" || (event.ctrlKey && event.code === "KeyC" && !isCopying);
    if (!isCancel || event.isComposing || client.state === "idle") return;
    event.preventDefault();
    act(() => client.cancel());
  }
</script>

<!-- svelte-ignore a11y_no_static_element_interactions -->
<div class="console" data-console={client.state} onkeydown={press}>
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <div class="log" role="log" aria-label={t("console.log")} tabindex="0" bind:this={log}>
    <div>
      <p class="m t12">{about}</p>
      <p class="examples">
        {#each examples as example (example)}<button type="button" class="ul mono" lang="en" onclick={() => act(() => (model.input = example))}>{example}</button>{/each}
      </p>
      {#each model.entries as entry (entry)}
        {const { command, state, note } = $derived(entry)}
        <div class="entry" data-entry={state}>
          {#if command}
            <pre class="mono" translate="no"><span class="m">{promptOf(command.prompt, nameOf)}</span> <b class="b">{command.line.slice(0, SHOWN_LENGTH_MAX)}{command.line.length > SHOWN_LENGTH_MAX ? "…" : ""}</b></pre>
          {/if}
          {#if entry.reply && !(isSimulated && (note === "needsStrong" || note === "needsTag"))}<Reply reply={entry.reply} isError={entry.isError} />{/if}
          {#if state === "running"}
            <p class="t12 c-flight" aria-hidden="true">{t("console.running")}</p>
          {:else if state !== "done" || note !== null}
            <p class={["t12", { "c-hint": state === "unknown" || command === null }]}>
              {#if state !== "done"}<b class="b">{t(`console.${state}`)}</b>{/if}
              {#if note !== null}{t(`console.${note}`)}{/if}
              {#if state === "unknown"}{t("console.check")}{/if}
              {#if note === "needsStrong" && command && entry === model.entries.at(-1) && !client.isInMulti}
                <button type="button" class="ul" onclick={() => act(() => selectStrong(command.line))}>{t(isSimulated ? "console.runStrong" : "console.selectStrong")}</button>
              {/if}
            </p>
          {/if}
          {#if entry.otherReply}
            <p class="t12 c-conflict">{t("console.other")}</p>
            <Reply reply={entry.otherReply} />
          {/if}
        </div>
      {/each}
    </div>
  </div>
  {#if client.state === "FLUSHDB" || client.state === "FLUSHALL"}
    <div class="bar" role="alertdialog" aria-labelledby="console-question">
      <p class="b c-down question" id="console-question">{client.state === "FLUSHALL" ? t("console.flushAll") : t("console.flushDatabase", { database: client.database })}</p>
      <!-- A second Enter, or the second half of a double click, must not delete anything. -->
      <button type="button" class="primary" bind:this={keep} onclick={() => act(() => client.cancel())}>{t("console.keep")}</button>
      <button type="button" class="ul c-down" onclick={(event) => event.detail < 2 && act(() => client.confirm())}>{t("console.delete")}</button>
    </div>
  {:else if client.state !== "idle"}
    <div class="bar t12">
      <p class="m grow">
        {#if client.state === "subscribed"}{t("console.subscribed")}{:else}{@render waiting?.()}{/if}
        {#if client.waiting.length > 0}{t("console.queued", { count: client.waiting.length })}{/if}
      </p>
      <button type="button" class="ul" aria-keyshortcuts="Escape Control+C" onclick={() => act(() => client.cancel())}>{t("console.cancel")}</button>
    </div>
  {/if}
  <CommandLine {model} prompt={promptOf(client.prompt, nameOf)} {chooser} bind:field onsubmit={() => log?.scrollTo(0, 0)} />
</div>

<style>
  .console {
    flex: 1;
    min-height: 0;
    display: flex;
    flex-direction: column;
  }
  /* A reversed column stays at its end while it grows, unless the reader has scrolled up. */
  .log {
    flex: 1;
    min-height: 40px;
    display: flex;
    flex-direction: column-reverse;
    overflow: hidden auto;
    scrollbar-width: thin;
  }
  .log > div {
    flex: 1 0 auto;
    padding-bottom: 8px;
  }
  .log :global(pre) {
    line-height: 18px;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
  .log button:focus-visible {
    outline-offset: -2px;
  }
  .entry {
    margin-top: 8px;
  }
  .examples,
  .bar {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 2px 16px;
    padding: 4px 0;
  }
  .bar {
    row-gap: 6px;
    padding: 6px 0;
    border-top: 1px solid var(--hair);
  }
  .question {
    width: 100%;
  }
  @media (pointer: coarse) {
    .bar button {
      min-width: 44px;
      min-height: 44px;
    }
  }
</style>
