<!--
  The slow logs of all members as one. Commands that have worked for long come
  first, and then those that have only waited.
-->
<script lang="ts">
  import { t, tn } from "../../messages/overview.ts";
  import { loadHashOf } from "../../model/overview/load-address.ts";
  import type {
    Answer,
    SlowCommand,
    SlowLog,
  } from "../../model/overview/overview.svelte.ts";
  import Failed from "./Failed.svelte";
  import { duration, relative } from "./formats.ts";
  import Silent from "./Silent.svelte";
  import Text from "./Text.svelte";

  let {
    log,
    isOfPartition = false,
  }: { log: Answer<SlowLog> | null; isOfPartition?: boolean } = $props();
  const FIRST_COUNT = 5;
  let isWhole = $state(false);
  const commands = $derived(log?.ok === true ? log.value.commands : []);
  const worked = $derived(commands.filter(({ work_us }) => work_us !== null));
  const waited = $derived(commands.filter(({ work_us }) => work_us === null));
  // Without a cause in the log, there is nothing that the waits could hide.
  const isCut = $derived(
    !isWhole &&
      worked.length > 0 &&
      Math.max(worked.length, waited.length) > FIRST_COUNT,
  );
  const shown = $derived(
    [worked, waited].flatMap((group) =>
      isCut ? group.slice(0, FIRST_COUNT) : group,
    ),
  );
</script>

{#snippet about({
  age_ms,
  node,
  client,
  key,
  keyspace,
  partition,
  others,
}: SlowCommand)}
  {#if key !== null}<span>
      {t("keys.key")} <span class="c-ink"><Text word={key} /></span>
    </span>{/if}
  {#if keyspace !== null && partition !== null && !isOfPartition}
    <a href={loadHashOf({ database: keyspace, measure: "time", partition })}>
      {t("overview.place", {
        database: keyspace,
        partition: String(partition),
      })}
    </a>
  {/if}
  {#if others > 0}<span>{tn("overview.waitedWith", others)}</span>{/if}
  <span>{relative(-age_ms)}</span>
  <span>
    {client === null
      ? t("overview.atNode", { node })
      : t("overview.fromClient", { node, client })}
  </span>
{/snippet}

<section data-slow>
  <h2>{t("overview.slow")}</h2>
  {#if log?.ok === false}
    <Failed failure={log.failure} />
  {:else if log !== null}
    <Silent names={log.value.silent} />
    {#if commands.length === 0}
      <p class="m">{t("overview.noSlow")}</p>
    {:else}
      <table class="words">
        <thead>
          <tr>
            <th>{t("overview.command")}</th><th class="r">
              {t("overview.work")}
            </th><th class="r">{t("overview.wait")}</th>
          </tr>
        </thead>
        <tbody>
          {#each shown as command, index (index)}
            {const { words, took_us, work_us } = $derived(command)}
            <tr>
              <td>
                <p class={["parts", work_us === null ? "m" : "b"]}>
                  {#each words as word, place (place)}<span>
                      <Text {word} />
                    </span>{/each}
                </p>
                <p class="parts m t12">{@render about(command)}</p>
              </td>
              <td class={["r", work_us === null ? "m" : "b c-fourth"]}>
                {work_us === null ? t("overview.little") : duration(work_us)}
              </td>
              <td class="r">
                {duration(Math.max(0, took_us - (work_us ?? 0)))}
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
      {#if isCut}<p class="controls">
          <button
            type="button"
            class="ul m t12"
            onclick={() => (isWhole = true)}
          >
            {t("keys.whole")}
          </button>
        </p>{/if}
    {/if}
  {/if}
</section>

<style>
  td:first-child {
    width: 100%;
  }
  .parts {
    display: flex;
    flex-wrap: wrap;
    align-items: baseline;
    gap: 0 10px;
  }
  a,
  button {
    padding: 3px 0;
  }
</style>
