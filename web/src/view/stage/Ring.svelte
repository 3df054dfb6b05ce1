<!-- The one drawing of a cluster, for the playground and all figures. Its layers: dial and links, moving messages, nodes. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import { useScene } from "../context.ts";
  import { wordBox, type Spot } from "../geometry/labels.ts";
  import { textWidth } from "../geometry/measured.svelte.ts";
  import type { Point } from "../geometry/polar.ts";
  import type { StageLayout } from "../geometry/stage.ts";
  import { isArcOf, slotAngle, walkLayout } from "../geometry/walk.ts";
  import { isStandIn } from "../key/status.ts";
  import { isDown } from "../names.ts";
  import Circle from "./Circle.svelte";
  import Dial from "./Dial.svelte";
  import DialMarks from "./DialMarks.svelte";
  import type { DialKind, FigureDetail } from "./figure.ts";
  import Links from "./Links.svelte";
  import Messages from "./Messages.svelte";
  import Stations from "./Stations.svelte";
  import Walk from "./Walk.svelte";
  import WalkArcs from "./WalkArcs.svelte";
  import { stopWords } from "./words.ts";

  let { layout, points, numerals = [], dial = "table", isClockwise = false, figure = null, children }: {
    layout: StageLayout;
    /** Of the nodes. */
    points: readonly Point[];
    numerals?: readonly (Spot & { readonly text: string })[];
    dial?: DialKind;
    /** The nodes stand at their places on the ring, so the key's way to its owners can be drawn inside the dial. */
    isClockwise?: boolean;
    figure?: FigureDetail | null;
    /** Lies above the links, and below the messages and nodes. */
    children: Snippet;
  } = $props();
  const scene = useScene();
  let messages = $state<Messages>();

  const { width, height } = $derived(layout);
  const partitions = $derived(scene.picture?.owners.length || 64);
  const key = $derived(scene.picture !== null && scene.picture.owners.length > 0 && figure?.hasKey !== false ? scene.keyPicture : null);
  const walk = $derived(
    key === null
      ? null
      : walkLayout(layout, {
          // The arrows inside lead to the fallbacks, so their stops stay with those of the owners.
          key: isClockwise ? { ...key, walk: key.walk.map((step) => ({ ...step, partition: key.partition })) } : key,
          partitionCount: partitions,
          nodes: points,
          isDown: (node) => isDown(scene.picture?.nodes[node]?.state),
          isInUse: (node) => isStandIn(scene, key, node),
          widthOf: (role, step) => textWidth(stopWords(scene, role, step, true), 12, 500),
          nameWidth: (name) => textWidth(name, layout.compact ? 12 : 15, 600),
          keptOff: numerals.map(({ text, anchor, x, y }) => wordBox({ x, y: y - 4 }, anchor, textWidth(text, 11), 8, 8, 6)),
        }),
  );
  /** Of the letter in an arc that the walk has coloured. */
  const looks = { owner: "w7 c-on-role", hint: "w7 c-on-hint", down: "w7 c-down", spare: "", fallbackDown: "w7 c-down" } as const;
  const owners = $derived(scene.picture?.owners ?? []);
  const held = $derived(
    new Map((walk?.isFanned === false ? walk.stops : []).filter((stop) => isArcOf(stop, owners)).map((stop) => [stop.step.partition, looks[stop.role]])),
  );
  const visited = $derived(new Map(walk?.stops.map((stop) => [stop.step.node, stop.role])));
  const busy = $derived(dial === "table" ? (walk?.stops.map((stop) => stop.angle) ?? []) : []);
  /** Without a cluster, the error message takes the place of the nodes. */
  const hasNodes = $derived(scene.picture !== null || scene.trouble === null);

  /** Selects the message at this place, if there is one. */
  export function pick(x: number, y: number): boolean {
    return messages?.pick(x, y) === true;
  }

  export function walkAngles(): readonly number[] {
    return busy;
  }
</script>

<svg class="layer" {width} {height} aria-hidden="true">
  {#if dial === "table"}
    <Dial {layout} selected={figure === null ? scene.selectedNode : null} />
    {#if walk && !walk.isFanned}<WalkArcs {layout} {walk} {owners} step={360 / partitions} />{/if}
    <DialMarks {layout} {numerals} {held} {busy} {figure} {isClockwise} />
    {#if walk && key && figure === null}<Walk {layout} {walk} {key} />{/if}
  {/if}
  {#if hasNodes}<Links {layout} {points} {figure} part="mesh" />{/if}
  {#if dial === "circle" || isClockwise}<Circle {layout} from={key === null ? null : slotAngle(key)} stops={walk?.stops ?? []} />{/if}
  <Links {layout} {points} {figure} part="marks" />
</svg>
{@render children()}
<div class="pass"><Messages bind:this={messages} {layout} {points} {figure} /></div>
{#if hasNodes}<svg class="layer pass" {width} {height} aria-hidden="true"><Stations {layout} {points} {figure} {busy} taken={walk?.taken ?? []} held={visited} /></svg>{/if}

<style>
  .layer {
    position: absolute;
    inset: 0;
  }
  .pass {
    pointer-events: none;
  }
  .pass :global(.card) {
    pointer-events: auto;
  }
</style>
