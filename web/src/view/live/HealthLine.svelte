<!-- The bottom line of a live cluster: its health, and its worst problem. -->
<script lang="ts">
  import { t, tn } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { isOneRedis } from "../kinds.ts";
  import Icon from "../parts/Icon.svelte";
  import { healthLook } from "./health.ts";

  const { scene } = useView();
  const look = $derived(healthLook(scene));
  const hints = $derived((scene.picture?.nodes ?? []).reduce((sum, node) => sum + node.hints, 0));
  const moving = $derived(scene.picture?.moving.length ?? 0);
  const worst = $derived(scene.live?.report?.problems[0]);
</script>

{#if scene.live?.status === "lost"}
  <span class="chk c-down" data-health="lost"><Icon name="down" role="down" />{t("health.lost")}</span>
{:else}
  <b class="chk b c-{look.role}" data-health={look.health}><Icon name={look.icon} role={look.role} />{look.word}</b>
  <span>{look.members}</span>
  {#if worst !== undefined}<span lang="en">{worst.message}</span>{/if}
  {#if moving > 0}<span>{tn("health.partitions", moving)}</span>{/if}
  {#if !isOneRedis(scene)}<span>{tn("health.hints", hints)}</span>{/if}
{/if}
