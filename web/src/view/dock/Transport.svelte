<!-- Play, step, speed, the clock; at the right what makes this run again. -->
<script lang="ts">
  import { decimal, number, t } from "../../messages/index.svelte.ts";
  import { useView } from "../context.ts";
  import { isPlain } from "../kinds.ts";
  import { clock, shortDigest, wallClock } from "../names.ts";
  import { copyLink, toggle } from "../time.ts";
  import { preloadParts } from "../preload.ts";
  import { pace } from "../travel.ts";
  import { ui } from "../ui.svelte.ts";
  import Icon from "../parts/Icon.svelte";
  import BackButton from "./BackButton.svelte";
  import EndButton from "./EndButton.svelte";
  import PlayButton from "./PlayButton.svelte";
  import SpeedRuler from "./SpeedRuler.svelte";
  import StepButton from "./StepButton.svelte";

  const view = useView();
  const { scene, actions } = view;
  const live = $derived(scene.mode === "live" ? scene.live : null);
  let said = $state("");
  const isAttached = $derived(live?.status === "attached");
  $effect(() => {
    if (isAttached) preloadParts();
  });

  async function copy(): Promise<void> {
    said = await copyLink(view);
  }
</script>

<div class="transport">
  <div class={["column", { plain: isPlain(scene) }]}>
    <PlayButton />
    {#if live}
      <span class="b">{t(scene.isPlaying ? "time.following" : "time.heldStill")}</span>
      <button type="button" class="m pause" onclick={() => toggle(view)}>{t(scene.isPlaying ? "time.pauseToLook" : "time.goOn")}</button>
    {:else if !isPlain(scene)}
      <span class="steps"><BackButton /><StepButton /></span>
      <SpeedRuler />
    {/if}
  </div>
  <span class="t20 b clock">{live ? wallClock(live.wallMs) : clock(scene.nowUs)}</span>
  {#if live}
    {const rate = $derived(Math.round(live.eventsPerSecond))}
    <span class="m">{live.sampledOneIn > 1 ? t("time.liveSample", { rate, sample: number(live.sampledOneIn) }) : t("time.liveRate", { rate })}</span>
    <span class="grow"></span>
    <span class="m">{t("time.delay")} <span class="c-ink">{t("time.clock", { seconds: decimal(live.lastEventMs / 1000, 1) })}</span></span>
  {:else if isPlain(scene)}
    <span class="grow"></span>
    <button type="button" class="ul" onclick={() => ui.toggleControls()}>{t("nav.all")}</button>
  {:else}
    <button type="button" class={["slow", { m: !scene.isSlowMotion }]} aria-pressed={scene.isSlowMotion} title={t("time.slowMotionTitle")} onclick={() => actions.setSlowMotion(!scene.isSlowMotion)}><Icon name={scene.isSlowMotion ? "check" : "dash"} role={scene.isSlowMotion ? "ink" : "quiet"} size={14} />{t("time.slowMotion")}</button>
    <span class="m" data-pace={scene.running?.goal ?? ""}>{pace(scene)}</span>
    <EndButton />
    <span class="grow"></span>
    <button type="button" class="ul m seed-run" title={t("time.seedRunTitle", { seed: scene.seed })} data-action="seed-run" onclick={() => actions.runSeed()}>{t("time.seedRun")}</button>
    <span class="m">{t("time.seed")} <span class="c-ink">{scene.seed}</span></span>
    <span class="m">{t("time.trace")} <span class="c-ink" title={scene.digest} data-digest={scene.digest}>{shortDigest(scene.digest)}</span></span>
    <button type="button" class="ul" onclick={() => void copy()}>{said || t("time.copyLink")}</button>
  {/if}
</div>

<style>
  .transport {
    height: 48px;
    display: flex;
    align-items: center;
    padding: 0 24px;
    gap: 14px;
    white-space: nowrap;
  }
  .column {
    width: calc(var(--left) - 34px);
    min-width: 256px;
    display: flex;
    align-items: center;
    gap: 8px;
  }
  .plain {
    width: auto;
    min-width: 0;
  }
  .steps {
    display: flex;
    gap: 4px;
  }
  .pause {
    min-height: 24px;
  }
  .slow {
    display: inline-flex;
    align-items: center;
    gap: 6px;
    min-height: 24px;
  }
  .clock {
    margin-left: 20px;
  }
  @media (max-width: 1199px) {
    .seed-run {
      display: none;
    }
  }
</style>
