<!-- What a chosen message is, when it goes, and what can be done about it. -->
<script lang="ts">
  import { t } from "../../messages/later.ts";
  import { chooseNode, followRequest } from "../choose.ts";
  import { useView } from "../context.ts";
  import type { MovingMessage } from "../geometry/messages.ts";
  import type { StageLayout } from "../geometry/stage.ts";
  import { clock, nameIn } from "../names.ts";
  import { ui } from "../ui.svelte.ts";

  let { message, name, layout }: { message: MovingMessage; name: string; layout: StageLayout } = $props();
  const view = useView();
  const { scene } = view;
  const WIDTH = 260;

  const flight = $derived(message.flight);
  const left = $derived(Math.max(8, Math.min(layout.width - WIDTH - 8, message.point.x + 16)));
  const top = $derived(Math.max(8, Math.min(layout.height - 120, message.point.y + 14)));
  const times = $derived(
    flight.fate === "arrives"
      ? t("flight.times", { sent: clock(flight.sentUs), arrives: clock(flight.arrivesUs) })
      : t("flight.timesLost", { sent: clock(flight.sentUs) }),
  );

  function follow(request: number): void {
    followRequest(view, request);
    ui.selectedFlight = null;
  }
</script>

<div class="card t12" role="group" aria-label={name} style:left="{left}px" style:top="{top}px" style:width="{WIDTH}px">
  <div class="b">{name}</div>
  <div class="m">{times}</div>
  <div class="links">
    {#if flight.request !== null}
      {const request = $derived(flight.request)}
      <button type="button" class="ul" onclick={() => follow(request)}>{t("flight.followRequest", { number: request })}</button>
    {/if}
    <button type="button" class="ul" onclick={() => chooseNode(view, flight.from)}>
      {t("flight.selectSender", { node: nameIn(scene, flight.from) })}
    </button>
    <button type="button" class="ul" onclick={() => (ui.selectedFlight = null)}>{t("nav.close")}</button>
  </div>
</div>

<style>
  .card {
    position: absolute;
    z-index: 3;
    background: var(--raised);
    border: 1px solid var(--rule);
    padding: 8px 12px;
  }
  .links {
    display: flex;
    flex-wrap: wrap;
    gap: 4px 14px;
    margin-top: 4px;
  }
</style>
