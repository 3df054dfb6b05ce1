<!-- Messages in flight: drawn on a canvas; each is a button with a name for those who do not point. -->
<script lang="ts">
  import { lookUp, shown, t } from "../../messages/index.svelte.ts";
  import type { Flight } from "../../model/scene.ts";
  import { useScene } from "../context.ts";
  import { apart, moving, nearest, type MovingMessage } from "../geometry/messages.ts";
  import type { Point } from "../geometry/polar.ts";
  import type { StageLayout } from "../geometry/stage.ts";
  import { nameIn } from "../names.ts";
  import { ui } from "../ui.svelte.ts";
  import { draw, LABELLED_MAX, paletteOf, type Frame } from "./draw.ts";
  import type { FigureDetail } from "./figure.ts";
  import PartMissing from "../parts/PartMissing.svelte";

  let { layout, points, figure }: { layout: StageLayout; points: readonly Point[]; figure: FigureDetail | null } = $props();
  const scene = useScene();

  /** More buttons than this are no help to anybody; the table names them all. */
  const BUTTONS_MAX = 40;
  let element = $state<HTMLCanvasElement>();
  const flights = $derived(figure === null ? scene.flights : scene.flights.filter(figure.showsFlight));
  const messages = $derived(moving(layout, points, flights, scene.nowUs, ui.isStill && scene.isPlaying));
  const areButtons = $derived(figure === null && (!scene.isPlaying || scene.speed <= 0.1) && messages.length <= BUTTONS_MAX);
  const reachable = $derived(areButtons ? apart(messages.filter((message) => isClear(message, points)), 24) : []);
  const selected = $derived(messages.find(({ flight }) => figure === null && flight.id === ui.selectedFlight) ?? null);

  /** A message that still lies at a node's edge would share its target with the node. */
  function isClear({ point }: MovingMessage, nodes: readonly Point[]): boolean {
    const reach = layout.nodeRadius + 13;
    return nodes.every((node) => Math.abs(node.x - point.x) > reach || Math.abs(node.y - point.y) > reach);
  }

  function nameOf(flight: Flight): string {
    const key = flight.fate === "lost" ? "flight.nameLost" : flight.fate === "cut" ? "flight.nameCut" : "flight.name";
    return t(key, { what: lookUp(flight.label, "flight.other"), from: nameIn(scene, flight.from), to: nameIn(scene, flight.to) });
  }

  /** Answers say how full the tally is, the rest what they are. */
  function labelOf(flight: Flight): string {
    const what = lookUp(flight.label, "flight.other");
    const request = flight.glyph === "answer" ? scene.requests.find((one) => one.number === flight.request) : undefined;
    return request === undefined || flight.to !== request.entry
      ? what
      : t("flight.tallied", { what, votes: Math.min(request.votes.length, request.needed), needed: request.needed });
  }

  const palette = $derived.by(() => {
    void ui.theme;
    void ui.isForced;
    void scene.live?.status;
    return element === undefined ? null : paletteOf(element);
  });
  const fontFamily = $derived(element === undefined || !shown.catalog ? "" : getComputedStyle(element).fontFamily);
  /** What the next frame draws, and that frame; the newest state wins, however often it changes before. */
  let next: Frame | null = null;
  let frame = 0;
  $effect(() => {
    if (element === undefined || palette === null) {
      return;
    }
    void shown.catalog;
    next = {
      width: layout.width,
      height: layout.height,
      ratio: Math.min(2, devicePixelRatio),
      messages,
      palette,
      selected: ui.selectedFlight,
      scale: scene.mode === "live" ? 0.7 : figure !== null ? Math.max(0.85, layout.nodeRadius / 20) : layout.compact ? 0.85 : Math.min(1.05, Math.max(0.7, layout.nodeRadius / 24)),
      labels: layout.compact && figure === null ? [] : labelled(),
      hasLines: scene.mode === "simulated",
      font: `500 12px ${fontFamily}`,
    };
    frame ||= requestAnimationFrame(paint);
  });
  $effect(() => () => cancelAnimationFrame(frame));

  function paint(): void {
    frame = 0;
    const context = element?.getContext("2d");
    if (element === undefined || next === null || context === null || context === undefined) {
      return;
    }
    const [width, height] = [Math.round(next.width * next.ratio), Math.round(next.height * next.ratio)];
    if (element.width !== width || element.height !== height) {
      element.width = width;
      element.height = height;
    }
    draw(context, next);
  }

  /** The playground names the messages of the followed request, and a figure all that it shows. */
  function labelled(): { message: MovingMessage; text: string }[] {
    return messages
      .filter(({ flight }) => figure !== null || (flight.request !== null && flight.request === scene.followed))
      .filter((message) => message.flight.glyph !== "probe" || isClear(message, points))
      .slice(0, figure === null ? LABELLED_MAX : 2 * LABELLED_MAX)
      .map((message) => ({ message, text: labelOf(message.flight) }));
  }

  /** The stage passes on clicks that met no node. */
  export function pick(x: number, y: number): boolean {
    const hit = nearest(messages, x, y);
    ui.selectedFlight = hit?.flight.id ?? null;
    return hit !== null;
  }
</script>

<canvas bind:this={element} style:width="{layout.width}px" style:height="{layout.height}px" aria-hidden="true"></canvas>
{#if reachable.length > 0}
  <ul aria-label={t("stage.messages")}>
    {#each reachable as { flight, point } (flight.id)}
      <li>
        <button
          type="button"
          class="message"
          style:transform="translate({point.x - 12}px, {point.y - 12}px)"
          aria-label={nameOf(flight)}
          aria-expanded={ui.selectedFlight === flight.id}
          data-flight={flight.id}
          onclick={() => (ui.selectedFlight = ui.selectedFlight === flight.id ? null : flight.id)}
        ></button>
      </li>
    {/each}
  </ul>
{/if}
{#if selected}
  {#await import("./FlightCard.svelte") then { default: FlightCard }}<FlightCard message={selected} name={nameOf(selected.flight)} {layout} />{:catch}<PartMissing />{/await}
{/if}

<style>
  canvas {
    position: absolute;
    inset: 0;
    pointer-events: none;
  }
  /* Clicks go to the stage, which knows the nearest message; the button is for the keyboard and for its name. */
  .message {
    position: absolute;
    left: 0;
    top: 0;
    width: 24px;
    height: 24px;
    border-radius: 12px;
    pointer-events: none;
  }
</style>
