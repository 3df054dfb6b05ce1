<script lang="ts">
  import { t, tn } from "../../messages/later.ts";
  import type { RequestModel } from "../../model/scene.ts";
  import { followRequest } from "../choose.ts";
  import { useView } from "../context.ts";
  import type { GlyphName, Role } from "../glyphs.ts";
  import { milliseconds, nameIn, requestName } from "../names.ts";
  import { countedVotes, hintedVotes } from "../votes.ts";
  import Icon from "../parts/Icon.svelte";

  const view = useView();
  const { scene } = view;
  /** Older ones are found by the lane of time. */
  const SHOWN_MAX = 100;
  const list = $derived(scene.requests.slice(-SHOWN_MAX).reverse());
  /** All numbers stand in one column, as wide as the longest. */
  const digits = $derived(String(scene.requests.at(-1)?.number ?? 0).length);
  const rows = $state<Record<number, HTMLButtonElement>>({});

  /** A read that found siblings says so; a write has an end of its own. */
  const isForked = (request: RequestModel): boolean => request.verb === "get" && request.siblings > 1;

  function mark(request: RequestModel): { glyph: GlyphName; role: Role } {
    switch (request.outcome) {
      case "running":
        return { glyph: "running", role: "flight" };
      case "done":
        return isForked(request) ? { glyph: "fork", role: "conflict" } : { glyph: "check", role: "ink" };
      case "notDone":
        return { glyph: "down", role: "down" };
      case "unknown":
        return { glyph: "unknown", role: "ink" };
    }
  }

  function detail(request: RequestModel): string {
    const hinted = hintedVotes(request);
    switch (request.outcome) {
      case "running":
        return t("requests.running");
      case "notDone":
        return t("requests.notDone");
      case "unknown":
        return t("requests.unknown");
      case "done":
        return isForked(request)
          ? t("requests.siblings", { count: request.siblings })
          : hinted > 0
            ? t("requests.hinted", { count: hinted })
            : t("time.ms", { ms: milliseconds((request.endedUs ?? request.startedUs) - request.startedUs) });
    }
  }

  function press(event: KeyboardEvent, index: number): void {
    const by = event.key === "ArrowDown" ? 1 : event.key === "ArrowUp" ? -1 : 0;
    const next = list[index + by];
    if (by !== 0 && next !== undefined) {
      event.preventDefault();
      event.stopPropagation();
      followRequest(view, next.number);
      rows[next.number]?.focus();
    }
  }
</script>

<h1>{t("requests.title")}</h1>
<div class="m t12">{scene.requests.length === 0 ? t("requests.none") : tn("requests.count", scene.requests.at(-1)?.number ?? 0)}</div>
{#if list.length > 0}
  <ol style:--digits={digits}>
    {#each list as request, index (request.number)}
      {const { glyph, role } = $derived(mark(request))}
      <li>
        <button
          bind:this={rows[request.number]}
          type="button"
          class={{ on: request.number === scene.followed }}
          aria-current={request.number === scene.followed ? "true" : undefined}
          onclick={() => followRequest(view, request.number)}
          onkeydown={(event) => press(event, index)}
        >
          <span class="m">{request.number}</span>
          <span class="what">
            <span class="b">{t("request.title", { verb: requestName(request), key: request.key })}</span>
            <span class="m">{t("requests.through", { node: nameIn(scene, request.entry), detail: detail(request) })}</span>
          </span>
          <span class="end">{countedVotes(request)}/{request.needed}<Icon name={glyph} {role} /></span>
        </button>
      </li>
    {/each}
  </ol>
{/if}

<style>
  ol {
    margin: 14px -24px 0;
  }
  li {
    position: relative;
  }
  li::after {
    content: "";
    position: absolute;
    left: 24px;
    right: 24px;
    bottom: 0;
    border-bottom: 1px solid var(--hair);
  }
  li:first-child::before {
    content: "";
    position: absolute;
    left: 24px;
    right: 24px;
    top: 0;
    border-top: 1px solid var(--hair);
  }
  button {
    display: grid;
    grid-template-columns: max(26px, calc(var(--digits) * 1ch)) minmax(0, 1fr) auto;
    column-gap: 8px;
    align-items: center;
    font-size: 12px;
    line-height: 18px;
    min-height: 47px;
    padding: 5px 24px;
    width: 100%;
  }
  button:focus-visible {
    outline-offset: -2px;
  }
  .on {
    background: var(--band);
  }
  .what {
    display: flex;
    flex-direction: column;
    min-width: 0;
  }
  .what > span {
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  .end {
    display: flex;
    align-items: center;
    gap: 8px;
  }
</style>
