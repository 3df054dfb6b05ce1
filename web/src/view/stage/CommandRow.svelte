<!-- In place of the composer, a live ring has a link to the console and the command that reads the selected key. -->
<script lang="ts">
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { readCommand } from "../live/command.ts";
  import { isDown } from "../names.ts";

  let { isCompact = false }: { isCompact?: boolean } = $props();
  const { scene } = useView();
  let copied = $state<string | null>(null);
  const known = $derived(scene.picture?.nodes.filter((node) => node.listen !== "") ?? []);
  const listen = $derived((known.find((node) => !isDown(node.state)) ?? known[0])?.listen ?? "127.0.0.1:7379");
  const access = $derived(scene.live?.access ?? null);
  /** A browser does not tell a page which user has logged in, so the reader names it. */
  let user = $state("default");
  const command = $derived(
    readCommand({ listen, isTls: access?.isTls === true, user: access?.needsLogin === true ? user || "default" : null }, scene.selectedKey ?? "KEY", scene.keyPicture?.collection?.type),
  );

  async function copy(): Promise<void> {
    try {
      await navigator.clipboard.writeText(command);
      copied = command;
    } catch {
      // Without leave to use the clipboard, the text can still be selected.
      copied = null;
    }
  }
</script>

<div class="row-command" class:compact={isCompact}>
  {#if scene.live && (!isCompact || access?.needsLogin !== true)}<a class="b c-ink" href="//{scene.live.address}/overview.html#console">{t("nav.console")}</a>{/if}
  {#if access?.needsLogin === true}<label class="m">{t("command.user")} <input class="field-in c-ink" bind:value={user} autocomplete="off" spellcheck="false" /></label>{/if}
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <code class="mono" lang="en" tabindex="0">{access === null ? "" : command}</code>
  <button type="button" class="ul" disabled={access === null} onclick={() => void copy()}>{t(copied === command ? "command.copied" : "command.copy")}</button>
</div>

<style>
  .row-command {
    height: 52px;
    border-bottom: 1px solid var(--hair);
    display: flex;
    align-items: center;
    padding: 0 24px;
    gap: 18px;
    white-space: nowrap;
  }
  /* All of a command is needed: it goes on in further lines, and scrolls where they have no room. */
  code {
    flex: 1;
    min-width: 0;
    max-height: 36px;
    line-height: 18px;
    overflow-y: auto;
    overflow-wrap: anywhere;
    white-space: pre-wrap;
    user-select: all;
  }
  a {
    line-height: 44px;
  }
  input {
    max-width: 80px;
  }
  .compact {
    height: 60px;
    border: 0;
    border-top: 1px solid var(--hair);
    background: var(--raised);
    padding: 0 16px;
    gap: 12px;
  }
  .compact code {
    max-height: 54px;
  }
</style>
