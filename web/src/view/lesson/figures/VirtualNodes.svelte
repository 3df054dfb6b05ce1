<!--
  The ring in the colours of its nodes, each node's share of it, and the walk
  from a key to its owners, enlarged below.
-->
<script lang="ts">
  import type { ClusterPicture } from "kvorum";
  import { sharesOf } from "../../../model/lessons/moved.ts";
  import { ownedArcs, tokenWalk } from "../../../model/lessons/tokens.ts";
  import { useView } from "../../context.ts";
  import { killOrStart } from "../../figure/pokes.ts";
  import { arc, at } from "../../geometry/polar.ts";
  import { nameIn } from "../../names.ts";
  import { usePoke } from "../poke.ts";
  import { w } from "../text.svelte.ts";
  import Area from "./Area.svelte";

  let { picture, hasShares }: { picture: ClusterPicture; hasShares: boolean } =
    $props();
  const CENTRE = { x: 0, y: 0 };
  /** Of the list of shares, in em. */
  const LIST_WIDTH = 8.5;
  const { scene, actions } = useView();
  const onPoke = usePoke();
  const key = $derived(scene.keyPicture);
  const degrees = $derived(360 / Math.max(1, picture.owners.length));
  const arcs = $derived(ownedArcs(picture));
  const tokens = $derived(
    picture.nodes.flatMap(({ tokens = [] }, node) =>
      tokens.map((at) => ({ node, angle: at * degrees })),
    ),
  );
  const shares = $derived(sharesOf(picture));
  const walk = $derived(key === null ? [] : tokenWalk(picture, key.partition));
  const colourOf = (node: number): string => `var(--node-${String(node % 7)})`;

  function nextKey(): void {
    const number = Number(
      /^cart:(\d{1,6})$/.exec(scene.selectedKey ?? "")?.[1] ?? 0,
    );
    actions.selectKey(`cart:${String(number + 1)}`);
  }
</script>

<Area name="tokens" least="186px">
  {#snippet children({ width, height, em })}
    {const size = $derived(Math.min(height, width - (LIST_WIDTH + 1) * em))}
    {const dot = $derived(
      Math.max(1.5, Math.min(size / 40, (1.1 * size) / tokens.length + 1)),
    )}
    {const band = $derived(Math.max(14, size / 13))}
    {const radius = $derived(size / 2 - band / 2 - size / 16)}
    {const inner = $derived(radius - band / 2 - 0.6 * em)}
    <div class="both">
      <svg
        width={size}
        height={size}
        viewBox="{-size / 2} {-size / 2} {size} {size}"
        aria-hidden="true"
      >
        {#each arcs as { node, from, to } (from)}
          <path
            d={arc(CENTRE, radius, from * degrees, to * degrees)}
            stroke={colourOf(node)}
            stroke-width={band}
          />
        {/each}
        {#each arcs.filter(({ from, to }) => (to - from) * degrees * radius > 55 * em) as { node, from, to } (from)}
          {const { x, y } = $derived(
            at(CENTRE, ((from + to) / 2) * degrees, radius),
          )}
          <text
            class="b mid-a c-on-role"
            {x}
            y={y + 0.3 * em}
            font-size={0.9 * em}
          >
            {nameIn(scene, node)}
          </text>
        {/each}
        {#each tokens as { node, angle }, index (index)}
          {const { x, y } = $derived(
            at(CENTRE, angle, radius + band / 2 + dot + 2),
          )}
          <circle
            data-token={node}
            cx={x}
            cy={y}
            r={dot}
            fill={colourOf(node)}
          />
        {/each}
        {#if key !== null}
          {const from = $derived((key.partition + 0.5) * degrees)}
          {const to = $derived(
            (key.partition + (walk.at(-1)?.distance ?? 1)) * degrees,
          )}
          <path
            d={arc(CENTRE, inner, from, to)}
            stroke="var(--ink)"
            stroke-width="2"
          />
          <circle
            transform="rotate({from})"
            cy={-inner}
            r={0.3 * em}
            fill="var(--ink)"
          />
          {#key `${key.key} ${String(tokens.length)}`}
            <g class="walker" style:--from="{from}deg" style:rotate="{to}deg">
              <path
                d="M0 {-inner - 0.35 * em}l{0.6 * em} {0.35 * em}l{-0.6 *
                  em} {0.35 * em}Z"
              />
            </g>
          {/key}
          {const name = $derived(at(CENTRE, from, inner - 0.9 * em))}
          {const side = $derived(Math.sin((from * Math.PI) / 180))}
          <text
            class="b mid-a"
            x={name.x - 1.6 * em * side}
            y={name.y + 0.35 * em}
          >
            {key.key}
          </text>
        {/if}
      </svg>
      <div style:width="{LIST_WIDTH}em">
        <p class="m" style:visibility={hasShares ? undefined : "hidden"}>
          {w("ringShare")}
        </p>
        <ul>
          {#each picture.nodes as { name, isRunning }, node (name)}
            {const poke = $derived(killOrStart(scene, node))}
            <li style:--colour={colourOf(node)}>
              <button
                type="button"
                class={["disc b", { stopped: !isRunning }]}
                aria-label={poke.label}
                title={poke.label}
                onclick={() => onPoke(poke)}
              >
                {nameIn(scene, node)}
              </button>
              {#if hasShares}
                <span class="bar" style:width="{(shares[node] ?? 0) / 9}em"
                ></span>{shares[node]}%
              {/if}
            </li>
          {/each}
        </ul>
      </div>
    </div>
  {/snippet}
</Area>
<div class="walk" data-figure="walk">
  <button type="button" class="key" onclick={nextKey}>
    <b class="b">{scene.selectedKey}</b>
    <span class="m">{w("nextKey")}</span>
  </button>
  {#key `${key?.key ?? ""} ${String(tokens.length)}`}
    <ol aria-label={w("tokenWalk")}>
      {#each walk as { node, place }, index (index)}
        <li
          style:--colour={colourOf(node)}
          style:--part={(index + 1) / walk.length}
        >
          <b class={["disc b", { skipped: place === null }]}>
            {nameIn(scene, node)}
          </b>
          <span class={{ m: place === null }}>
            {place === null ? w("skipped") : w("ownerAt", { place })}
          </span>
        </li>
      {/each}
    </ol>
  {/key}
</div>

<style>
  .both,
  .walk,
  ol,
  ul li {
    display: flex;
    align-items: center;
  }
  .both {
    height: 100%;
    justify-content: center;
    gap: 1em;
  }
  path {
    fill: none;
  }
  ul li {
    gap: 0.35em;
  }
  .disc {
    flex: none;
    display: grid;
    place-items: center;
    width: max(24px, 1.8em);
    height: max(24px, 1.8em);
    color: var(--on-role);
    background: var(--colour);
    border: 2px solid var(--colour);
    border-radius: 50%;
    line-height: 1;
  }
  .stopped,
  .skipped {
    color: var(--ink);
    background: var(--bg);
  }
  .stopped {
    border-style: dashed;
    text-decoration: line-through;
  }
  .bar {
    height: 0.8em;
    background: var(--colour);
  }
  .walk {
    --walk-time: calc(var(--state-time) * 9);
    justify-content: center;
    min-height: 3.4em;
  }
  .key {
    flex: none;
    display: grid;
    padding: 0.1em 0.5em;
    text-align: center;
    border: 1px solid var(--edge);
    border-radius: 3px;
  }
  ol {
    flex-wrap: wrap;
  }
  ol li {
    display: grid;
    grid-template-columns: auto auto;
    place-items: center;
    white-space: nowrap;
    animation: meet var(--state-time) calc(var(--part) * var(--walk-time))
      backwards;
  }
  ol li::before {
    content: "→" / "";
    padding: 0 0.15em;
  }
  ol span {
    grid-column: 2;
  }
  .walker {
    animation: walk var(--walk-time) linear;
  }
  .walker path {
    fill: var(--ink);
  }
  @keyframes walk {
    from {
      rotate: var(--from);
    }
  }
  @keyframes meet {
    from {
      opacity: 0.15;
    }
  }
</style>
