<!-- What went between the lanes, and what the disks did meanwhile. -->
<script lang="ts">
  import { decimal, list } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/later.ts";
  import type { Leg, RequestModel } from "../../model/scene.ts";
  import { useView } from "../context.ts";
  import type { Point } from "../geometry/polar.ts";
  import { textWidth } from "../geometry/measured.svelte.ts";
  import { figureBox, hopWord, spaced, type HopLine, type Lane, type TimeScale } from "../geometry/request.ts";
  import { meets, type Box } from "../geometry/stage.ts";
  import { nameIn, namesIn, requestName } from "../names.ts";
  import { decidedAt, lastDown } from "../votes.ts";
  import Glyph from "../parts/Glyph.svelte";
  import Hop from "./Hop.svelte";

  let { request, lanes, scale }: { request: RequestModel; lanes: readonly Lane[]; scale: TimeScale } = $props();
  const { scene } = useView();

  const ms = (us: number): number => (us - request.startedUs) / 1000;
  const x = (us: number): number => scale.x(ms(us));
  const client = $derived(lanes.find((lane) => lane.kind === "client"));
  const entry = $derived(lanes.find((lane) => lane.kind === "entry"));
  const coordinator = $derived(lanes.find((lane) => lane.kind === "coordinator"));
  const others = $derived(lanes.filter((lane) => lane.leg !== null && lane.kind !== "coordinator"));
  const down = $derived(lanes.filter((lane) => lane.kind === "down"));
  const firstUs = $derived(Math.min(...request.legs.map((leg) => leg.askedUs), request.outcome === "running" ? scene.nowUs : (request.endedUs ?? request.startedUs)));
  const decidedUs = $derived(decidedAt(request));
  const isWrite = $derived(request.verb !== "get" || request.ballot !== null);
  /** Its coordinator begins then: by asking for promises, or by asking whoever keeps the key. */
  const begunUs = $derived(request.ballot?.askedUs ?? firstUs);

  /** Long beside any round trip: who has not answered by then was not reached. */
  const LIVE_PATIENCE_US = 2_000_000;

  /** It never arrived, as far as can be told: nobody heard it, nothing came back, and it is not under way. */
  function isLost(leg: Leg): boolean {
    if (leg.reachedUs !== null || leg.answeredUs !== null || request.outcome === "running") return false;
    if (scene.flights.some((flight) => flight.request === request.number && flight.to === leg.node)) return false;
    return scene.mode === "simulated" || scene.nowUs - leg.askedUs > LIVE_PATIENCE_US;
  }

  function asked(leg: Leg): string {
    if (request.ballot !== null) {
      return t("flight.vote");
    }
    if (!isWrite) {
      return t("figure.read");
    }
    return leg.standsFor === null ? t("figure.replicate") : t("figure.replicateHint", { node: nameIn(scene, leg.standsFor) });
  }

  function answered(leg: Leg): string {
    if (request.ballot !== null && leg.answer === "ack") {
      return t("flight.voted");
    }
    return leg.answer === null || leg.answer === "ack" ? t(leg.role === "fallback" ? "figure.ackHinted" : "figure.ack") : t(`figure.${leg.answer}`);
  }

  function fsync(leg: Leg, from: number): string {
    const took = { ms: decimal(((leg.syncedUs ?? from) - from) / 1000, 1) };
    return leg.role === "fallback" ? t("figure.hintLog", took) : t("figure.log", took);
  }

  /** Its bar is as long as the words that stand above it. */
  function isRoomy(leg: Leg): boolean {
    return leg.reachedUs !== null && leg.syncedUs !== null && x(leg.syncedUs) - x(leg.reachedUs) > 130;
  }

  /** The line of a hint that waits, broken where the axis is. */
  function waiting(start: number, y: number): string {
    const broken = scale.gaps.filter(({ from }) => from > start).map(({ from, to }) => `H${from.toFixed(1)}M${to.toFixed(1)} ${String(y)}`);
    return `M${start.toFixed(1)} ${String(y)}${broken.join("")}H${String(scale.right - 34)}`;
  }

  function reporters(node: number | null): string {
    const last = lastDown(scene, node, request.startedUs)?.reporters ?? [];
    return last.length === 0 ? t("figure.notAsked") : t("figure.notAskedBy", { reporters: list(namesIn(scene, last)) });
  }

  /** Of words in the figure, the heavier of its two weights. */
  const widthOf = (text: string): number => textWidth(text, 12, 500);

  /** The baseline of what a disk did, level with its bar. */
  function logAt(lane: Lane, from: number, to: number): Point {
    return { x: Math.max(scale.left + 44, (x(from) + x(to)) / 2), y: lane.kind === "coordinator" ? lane.y - 12 : lane.y + 22 };
  }

  function waitsAt(lane: Lane): Point {
    return { x: scale.right - 44, y: lane.y + 22 };
  }

  function waitsBox(lane: Lane, owner: number): Box {
    return figureBox(waitsAt(lane), "end", widthOf(t("figure.hintWaits", { node: nameIn(scene, owner) })));
  }

  /** Beside what its disk did, as far as there is room: its lane says that it keeps the hint. */
  function hasWaitsWord(lane: Lane, leg: Leg, owner: number): boolean {
    return leg.reachedUs === null || leg.syncedUs === null || !meets(figureBox(logAt(lane, leg.reachedUs, leg.syncedUs), "middle", widthOf(fsync(leg, leg.reachedUs))), waitsBox(lane, owner));
  }

  /** Where it says so if promises were asked for: below the lane, for all lines lead to the right from there. */
  const promisesAt = $derived<Point | null>(coordinator === undefined || begunUs === firstUs ? null : { x: x(begunUs), y: coordinator.y + 20 });

  /** What the words of messages keep off. */
  const fixed = $derived<Box[]>([
    // The names of the lanes.
    { left: -Infinity, right: scale.left - 14, top: -Infinity, bottom: Infinity },
    ...lanes.flatMap((lane) => {
      const leg = lane.leg;
      if (leg === null || leg.reachedUs === null || leg.syncedUs === null) {
        return [];
      }
      const log = figureBox(logAt(lane, leg.reachedUs, leg.syncedUs), "middle", widthOf(fsync(leg, leg.reachedUs)));
      const bar = { left: x(leg.reachedUs), right: x(leg.syncedUs), top: lane.y - 7, bottom: lane.y + 7 };
      return leg.standsFor === null || !hasWaitsWord(lane, leg, leg.standsFor) ? [log, bar] : [log, bar, waitsBox(lane, leg.standsFor)];
    }),
    ...(promisesAt === null ? [] : [figureBox(promisesAt, "start", widthOf(t("figure.promises")))]),
    ...down.map((lane) => figureBox({ x: x(firstUs) + 13, y: lane.y + 20 }, "start", widthOf(reporters(lane.node)))),
  ]);

  const ends = $derived.by((): HopLine[] => {
    const first = entry ?? coordinator;
    const hops: HopLine[] = [];
    if (client === undefined) {
      return hops;
    }
    if (first) {
      hops.push({ x1: scale.left, y1: client.y, x2: scale.left, y2: first.y, glyph: "dart", role: "flight", label: requestName(request), dx: 10 });
    }
    if (entry && coordinator) {
      hops.push({ x1: scale.left, y1: entry.y, x2: request.legs.length === 0 ? scale.left + 26 : x(begunUs), y2: coordinator.y, glyph: "dart", role: "flight", label: t("figure.handedOn"), part: 0.36 });
    }
    if (request.endedUs !== null && request.outcome === "done") {
      if (entry && coordinator && decidedUs !== null) {
        hops.push({ x1: x(decidedUs), y1: coordinator.y, x2: x(request.endedUs), y2: entry.y, glyph: "answer", role: "flight", label: t("figure.answer") });
      }
      if (first) {
        hops.push({ x1: x(request.endedUs), y1: first.y, x2: x(request.endedUs), y2: client.y, glyph: "answer", role: "flight", label: t("figure.done"), dx: 12 });
      }
    }
    return hops;
  });

  const between = $derived.by((): HopLine[] => {
    const middle = coordinator;
    if (middle === undefined) {
      return [];
    }
    return others.flatMap((lane, index): HopLine[] => {
      const leg = lane.leg;
      if (leg === null) {
        return [];
      }
      const isFallback = leg.role === "fallback";
      const role = isFallback ? "hint" : "flight";
      const hops: HopLine[] = [
        {
          x1: x(leg.askedUs),
          y1: middle.y,
          x2: leg.reachedUs === null ? x(leg.askedUs) + 26 : x(leg.reachedUs),
          y2: leg.reachedUs === null ? middle.y + (lane.y - middle.y) * 0.6 : lane.y,
          glyph: "dart",
          role,
          label: asked(leg),
          part: isFallback && isRoomy(leg) ? 0.8 : 0.5,
          dx: isFallback && !isRoomy(leg) ? -10 : 10,
          isEnd: isFallback && !isRoomy(leg),
          isOpen: isLost(leg),
          gap: leg.reachedUs === null ? null : scale.gapBetween(ms(leg.askedUs), ms(leg.reachedUs)),
          level: middle.y + 36 + index * 8,
        },
      ];
      if (leg.answeredUs !== null) {
        const from = leg.syncedUs ?? leg.reachedUs ?? leg.askedUs;
        hops.push({
          x1: x(from),
          y1: lane.y,
          x2: x(leg.answeredUs),
          y2: middle.y,
          glyph: leg.answer === "refused" ? "down" : isWrite ? "ack" : "answer",
          role: leg.answer === "refused" ? "down" : role,
          label: answered(leg),
          part: isFallback ? 0.3 : 0.4,
          dx: isFallback && isRoomy(leg) ? -12 : 16,
          isEnd: isFallback && isRoomy(leg),
          gap: scale.gapBetween(ms(from), ms(leg.answeredUs)),
          level: lane.y - 26,
        });
      }
      return hops;
    });
  });

  const hops = $derived(spaced([...ends, ...between], fixed, widthOf));
</script>

{#each hops as hop, index (index)}
  <Hop {hop} />
{/each}

{#each lanes as lane (`${lane.kind} ${String(lane.node)}`)}
  {const leg = $derived(lane.leg)}
  {const from = $derived(leg?.reachedUs ?? null)}
  {#if leg && from !== null && leg.syncedUs !== null}
    {const end = $derived(x(leg.syncedUs))}
    <rect x={x(from)} y={lane.y - 6} width={Math.max(1, end - x(from))} height="12" fill={leg.role === "fallback" ? "var(--hint-fill)" : "var(--muted)"} stroke={leg.role === "fallback" ? "var(--hint)" : "none"} />
    <path d="M{end} {lane.y - 12}V{lane.y + 6}" stroke="var(--ink)" stroke-width="1.8" />
    <path d="M{end - 4.5} {lane.y - 14}h9l-4.5 7Z" fill="var(--ink)" />
    {const log = $derived(logAt(lane, from, leg.syncedUs))}
    <text class="halo c-muted mid-a" font-size="12" x={log.x} y={log.y}>{fsync(leg, from)}</text>
  {:else if leg && from !== null && isWrite && leg.answeredUs === null && request.outcome === "running"}
    <rect x={x(from)} y={lane.y - 6} width={Math.max(2, x(scene.nowUs) - x(from))} height="12" fill="var(--bg)" stroke="var(--muted)" />
  {/if}
  {#if leg && leg.role === "fallback" && leg.standsFor !== null && leg.syncedUs !== null && leg.answer === "ack"}
    {const start = $derived(x(leg.syncedUs) + 8)}
    {const target = $derived(down.find((one) => one.node === leg.standsFor))}
    <path d={waiting(start, lane.y)} stroke="var(--hint)" stroke-width="2" stroke-dasharray="7 4" />
    <Glyph name="hint" role="hint" x={scale.right - 22} y={lane.y} scale={1.3} />
    {#if hasWaitsWord(lane, leg, leg.standsFor)}<text class="halo w5 c-hint end-a" font-size="12" x={waitsAt(lane).x} y={waitsAt(lane).y}>{t("figure.hintWaits", { node: nameIn(scene, leg.standsFor) })}</text>{/if}
    {#if target}
      <path d="M{scale.right - 22} {lane.y + 13}V{target.y - 10}" stroke="var(--hint)" stroke-width="1.4" stroke-dasharray="2 4" />
      <path d="M{scale.right - 26} {target.y - 15}l4 7 4-7" fill="none" stroke="var(--hint)" stroke-width="1.4" />
    {/if}
  {/if}
{/each}

{#if promisesAt}
  <rect x={promisesAt.x} y={promisesAt.y - 26} width={x(firstUs) - promisesAt.x} height="12" fill="var(--bg)" stroke="var(--flight)" />
  <text class="halo c-flight" font-size="12" x={promisesAt.x} y={promisesAt.y}>{t("figure.promises")}</text>
{/if}

{#each down as lane (lane.node)}
  <Glyph name="down" role="down" x={x(firstUs)} y={lane.y} />
  <text class="halo w5 c-down" font-size="12" x={x(firstUs) + 13} y={lane.y + 20}>{reporters(lane.node)}</text>
{/each}

<!-- Words over all lines. -->
{#each hops as hop, index (index)}
  {const word = $derived(hopWord(hop))}
  {#if hop.label !== ""}<text class="halo w5 c-{hop.role} {hop.isEnd === true ? 'end-a' : ''}" font-size="12" x={word.x} y={word.y}>{hop.label}</text>{/if}
{/each}
