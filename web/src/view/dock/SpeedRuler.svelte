<!-- The speed of virtual time on a logarithmic ruler. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { useView } from "../context.ts";
  import { nextSpeed, speedAt, SPEEDS, speedX } from "../geometry/time.ts";

  const { scene, actions, say } = useView();
  const WIDTH = 160;
  const x = $derived(speedX(scene.speed, WIDTH));
  const fine = [-1, 0, 1].flatMap((decade) => [2, 3, 4, 5, 6, 7, 8, 9].map((k) => speedX(k * 10 ** decade, WIDTH)));
  const marks = [0.1, 1, 10, 100];
  let isHeld = false;

  function set(speed: number): void {
    if (speed !== scene.speed) {
      actions.setSpeed(speed);
      say(t("say.speed", { speed: String(speed) }));
    }
  }

  function point(event: PointerEvent & { currentTarget: HTMLElement }): void {
    set(speedAt(event.clientX - event.currentTarget.getBoundingClientRect().left, WIDTH));
  }

  function press(event: KeyboardEvent): void {
    const up = event.key === "ArrowRight" || event.key === "ArrowUp";
    const down = event.key === "ArrowLeft" || event.key === "ArrowDown";
    const end = event.key === "Home" ? SPEEDS[0] : event.key === "End" ? SPEEDS.at(-1) : undefined;
    if (up || down || end !== undefined) {
      event.preventDefault();
      event.stopPropagation();
      set(end ?? nextSpeed(scene.speed, up ? 1 : -1));
    }
  }
</script>

<div
  class="ruler"
  role="slider"
  tabindex="0"
  aria-label={t("time.speed")}
  aria-valuemin="0.1"
  aria-valuemax="100"
  aria-valuenow={scene.speed}
  aria-valuetext={t("time.speedIs", { speed: String(scene.speed) })}
  onpointerdown={(event) => {
    isHeld = true;
    event.currentTarget.setPointerCapture(event.pointerId);
    point(event);
  }}
  onpointermove={(event) => isHeld && point(event)}
  onpointerup={() => (isHeld = false)}
  onpointercancel={() => (isHeld = false)}
  onkeydown={press}
>
  <svg width={WIDTH} height="34" aria-hidden="true">
    <path d="M5 17H{WIDTH - 5}" stroke="var(--rule)" />
    {#each fine as at, index (index)}<path d="M{at} 14.5V17" stroke="var(--rule)" />{/each}
    {#each marks as mark (mark)}
      {const at = $derived(speedX(mark, WIDTH))}
      <path d="M{at} 12V17" stroke="var(--muted)" />
      <text class="mid-a {mark === scene.speed ? 'b' : 'c-quiet'}" font-size="11" x={at} y="31">{mark}×</text>
    {/each}
    <path d="M{x - 5} 2h10v6l-5 6-5-6Z" fill="var(--ink)" />
  </svg>
</div>

<style>
  .ruler {
    cursor: pointer;
    touch-action: none;
    user-select: none;
  }
</style>
