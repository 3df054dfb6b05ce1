<!-- The cluster at a glance: its health and problems first. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import { list } from "../../messages/index.svelte.ts";
  import type { Overview } from "../../model/overview/overview.svelte.ts";
  import { HEALTH_MARKS } from "../live/health.ts";
  import Problem from "../live/Problem.svelte";
  import Icon from "../parts/Icon.svelte";
  import Charts from "./Charts.svelte";
  import Databases from "./Databases.svelte";
  import Failed from "./Failed.svelte";
  import Members from "./Members.svelte";
  import Moves from "./Moves.svelte";
  import SlowCommands from "./SlowCommands.svelte";

  let { overview }: { overview: Overview } = $props();
  const { status, cluster, health } = $derived(overview);
  const mark = $derived(HEALTH_MARKS[health]);

  let isByNode = $state(false);
  $effect(() => overview.watchFigures());
  $effect(() => overview.watchHistory(isByNode));
</script>

<div class="head" role="status">
  <h1 class="chk c-{mark.role}" data-health={health}><Icon name={mark.icon} role={mark.role} size={20} />{status === null ? t("overview.loading") : t(`health.${health}`)}</h1>
  {#if cluster !== null}
    <span>{t("health.up", { up: cluster.nodes.filter(({ state }) => state === "up").length, total: cluster.nodes.length })}</span>
    <span class="m words">{t("overview.seenBy", { node: cluster.node })}</span>
  {/if}
</div>

{#if status?.ok === false}
  <section>
    <Failed failure={status.failure} />
    {#if status.failure.kind !== "forbidden" && overview.others.length > 0}
      <p class="others">
        {t("overview.others")}
        {#each overview.others as { name, admin } (name)}<a href="//{admin}/overview.html">{name}</a>{/each}
      </p>
    {/if}
  </section>
{:else if cluster !== null}
  <section>
    <h2>{t("live.problems")}</h2>
    <ul class="words">
      {#each cluster.problems as { code, severity, message, next_step, nodes }, index (index)}
        <li class={severity} data-problem={code}>
          <Problem {severity} {message} {next_step} />
          <p class="q t12">{t("overview.reportedBy", { names: list(nodes) })}</p>
        </li>
      {/each}
    </ul>
    {#if cluster.problems.length === 0}<p class="m">{t("overview.noProblems")}</p>{/if}
  </section>
  <Moves {cluster} />
  <Members members={cluster.nodes} canStop={overview.canStop?.ok === true ? overview.canStop.value : null} />
  <Databases sizes={cluster.sizes ?? []} />
  <Charts history={overview.history} bind:isByNode />
  <SlowCommands log={overview.slowLog} />
{/if}

<style>
  .head {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0 16px;
  }
  li {
    margin-bottom: 8px;
    padding-left: 12px;
    border-left: 3px solid var(--hint);
  }
  .critical {
    border-left-color: var(--down);
  }
  .others a {
    display: inline-block;
    padding: 4px 8px;
  }
</style>
