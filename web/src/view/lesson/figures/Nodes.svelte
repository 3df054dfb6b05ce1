<!-- The nodes as cards that hold their own labels, with cuts and messages behind them. -->
<script lang="ts">
  import type { ClusterPicture } from "kvorum";
  import { t } from "../../../messages/index.svelte.ts";
  import { useView } from "../../context.ts";
  import { nameIn } from "../../names.ts";
  import { sidesOf } from "../../standing.ts";
  import { w } from "../text.svelte.ts";
  import Area from "./Area.svelte";
  import { keyCards, probeCards } from "./cards.ts";
  import { type Point, between, flightAt, line, pointAt } from "./shapes.ts";

  let { picture, watched, isMoving }: {
    picture: ClusterPicture;
    /** Shows who reaches this node, and not who holds the key. */
    watched: number | null;
    isMoving: boolean;
  } = $props();
  const { scene } = useView();
  const cards = $derived(watched === null ? keyCards(scene, picture) : probeCards(scene, picture, watched));
  /** Stopped nodes are on a side too. */
  const sides = $derived(sidesOf({ cuts: picture.cuts, nodes: picture.nodes.map((node) => ({ ...node, isRunning: true })) }));
  const side = $derived(sides.length > 1 ? sides[0] : undefined);
  const pairs = $derived(cards.flatMap((_, from) => cards.map((_, to) => [from, to] as const).slice(from + 1)));
  const isCut = (from: number, to: number): boolean => picture.cuts.some(([one, other]) => one === from && other === to);
  const asking = $derived(isMoving ? scene.requests.findLast(({ outcome }) => outcome === "running") : undefined);
  const flights = $derived(isMoving ? scene.flights.filter(({ request, glyph }) => request !== null || glyph === "hint") : []);
  const [CARD_WIDTH, CARD_HEIGHT] = [8.4, 3.5];

  function toneOf(from: number, to: number): string {
    const other = from === watched ? to : to === watched ? from : null;
    if (isCut(from, to)) return side === undefined ? "broken" : "none";
    return other === null ? "" : (cards[other]?.look ?? "");
  }
</script>

<Area name={watched === null ? "nodes" : "probes"}>
  {#snippet children({ width, height, em })}
    {@const radiusY = (height - CARD_HEIGHT * em) / 1.81}
    {@const radiusX = Math.min((width - CARD_WIDTH * em) / 1.9, Math.max(1.4 * radiusY, 11 * em))}
    {@const middle = { x: width / 2, y: (CARD_HEIGHT * em) / 2 + radiusY }}
    {@const at = (node: number): Point => pointAt(node / cards.length, radiusX, radiusY)}
    <svg {width} {height} role={picture.cuts.length > 0 ? "img" : "none"} aria-label={picture.cuts.length > 0 ? w("networkCut") : undefined}>
      <g transform="translate({middle.x} {middle.y})">
        {#each pairs as [from, to] (`${String(from)} ${String(to)}`)}
          {@const tone = toneOf(from, to)}
          <path class="link {tone}" d={line(at(from), at(to))} />
          {#if tone === "broken"}
            {@const { x, y } = between(at(from), at(to), 0.5)}
            <path class="cross" d="M{x - 7} {y - 7}l14 14m0 -14l-14 14" />
          {/if}
        {/each}
        {#if side !== undefined}
          {@const [first, last] = [side[0] ?? 0, side.at(-1) ?? 0]}
          {@const [one, other] = [between(at(first - 1), at(first), 0.5), between(at(last), at(last + 1), 0.5)]}
          <path class="cut" d={line(between(one, other, -0.2), between(one, other, 1.2))} />
        {/if}
        {#if asking !== undefined}<path class="ask" d={line({ x: 0, y: 0 }, at(asking.entry))} />{/if}
        {#each flights as flight (flight.id)}
          {@const { x, y } = flightAt(flight, scene.nowUs, at)}
          <circle class="flight {flight.glyph}" cx={x} cy={y} r={em / 2.4} />
        {/each}
      </g>
    </svg>
    {#if asking !== undefined}<div class="client" style:left="{middle.x}px" style:top="{middle.y}px">{t("stage.client")}</div>{/if}
    <ul>
      {#each cards as { role, body, look, isStopped }, node (node)}
        <li class={look} class:stopped={isStopped} data-node={node} style:left="{middle.x + at(node).x}px" style:top="{middle.y + at(node).y}px" style:width="{CARD_WIDTH}em" style:height="{CARD_HEIGHT}em">
          <div><b>{nameIn(scene, node)}</b> <span class="role">{role}</span></div>
          <div class="body">{body}</div>
        </li>
      {/each}
    </ul>
  {/snippet}
</Area>

<style>
  li,
  .client {
    position: absolute;
    translate: -50% -50%;
    background: var(--raised);
    white-space: nowrap;
  }
  li {
    display: flex;
    flex-direction: column;
    align-items: center;
    justify-content: center;
    border: 1px solid var(--edge);
    border-radius: 0.5em;
    line-height: 1.3;
  }
  b {
    font-size: 1.2em;
  }
  .role {
    color: var(--muted);
  }
  .body {
    font-weight: 600;
  }
  li.owner {
    border: 2px solid var(--owner);
  }
  li.behind {
    border: 2px solid var(--conflict);
  }
  li.hint {
    border: 2px solid var(--hint-fill);
  }
  li.alarm {
    border: 2px solid var(--down);
  }
  li.stopped {
    border: 2px dashed var(--down);
  }
  .stopped .body {
    color: var(--down);
  }
  .client {
    padding: 0 0.5em;
    border: 1px solid var(--flight);
    border-radius: 1em;
    color: var(--flight);
  }
  .link {
    stroke: var(--hair);
    stroke-width: 1.5;
  }
  .link.none {
    stroke: none;
  }
  .link.owner {
    stroke: var(--owner);
    stroke-width: 2.5;
  }
  .link.alarm,
  .link.broken,
  .cut {
    stroke: var(--down);
    stroke-width: 2.5;
    stroke-dasharray: 7 5;
  }
  .cut,
  .cross {
    stroke: var(--down);
    stroke-width: 3.5;
  }
  .ask {
    stroke: var(--flight);
    stroke-width: 2;
    stroke-dasharray: 2 3;
  }
  .flight {
    fill: var(--flight);
    stroke: var(--flight);
    stroke-width: 2;
  }
  .flight.ack,
  .flight.answer {
    fill: var(--bg);
  }
  .flight.hint {
    fill: var(--hint-fill);
    stroke: var(--hint);
  }
</style>
