<!-- One node on the stage: disc, letter, memtable gauge, badge. Drawn only; its button lies above it. -->
<script lang="ts">
  import type { NodeSummary } from "kvorum";
  import { LETTERED_RADIUS_MIN } from "../geometry/labels.ts";
  import { arc, short } from "../geometry/polar.ts";
  import type { StopRole } from "../geometry/walk.ts";
  import { isDown } from "../names.ts";
  import Glyph from "../parts/Glyph.svelte";
  import type { Tone } from "./figure.ts";

  let { node, name, x, y, radius, clear, tone, role, isSelected, isBeyond = false, isCompact }: {
    node: NodeSummary;
    name: string;
    x: number;
    y: number;
    radius: number;
    /** Kept free of the lines beneath. */
    clear: number;
    /** `null` outside of figures. */
    tone: Tone | null;
    /** For the selected key. Outside of figures, it colours the nodes that keep a copy. */
    role?: StopRole | undefined;
    isSelected: boolean;
    /** On the other side of a cut: it runs, and is not reached from here. */
    isBeyond?: boolean;
    isCompact: boolean;
  } = $props();

  const down = $derived(isDown(node.state));
  /** Nobody has said yet that it is Down. */
  const isStopped = $derived(node.state === "stopped");
  const look = $derived(tone ?? (!isSelected && (role === "owner" || role === "hint") ? role : "plain"));
  const edge = $derived(isStopped && tone === null ? "muted" : down ? "down" : look === "plain" || look === "empty" ? "ink" : look);
  const isFilled = $derived(!down && edge === look);
  const comes = $derived(node.state === "joining" || node.state === "refilling");
  const paused = $derived(node.state === "paused");
  const hasGauge = $derived(!down && !isCompact && radius > 14);
  const fill = $derived(Math.min(1, node.memtableBytes / Math.max(1, node.memtableBytesMax)));
  /** No room for a name nor for a badge: the mark stands where the name would. */
  const isTiny = $derived(tone === null && radius < LETTERED_RADIUS_MIN);
  const badge = $derived(isTiny ? 0 : radius * 0.74);
  const mark = $derived(isTiny ? radius / 12 : Math.min(tone === null ? 1 : 2, radius / 15));
  const hint = $derived(tone !== null ? 9 : (isCompact ? 8.5 : 11) * Math.min(1, radius / 22));
  const letter = $derived(tone !== null ? Math.max(11, radius * 0.85) : Math.min(isCompact ? 15 : name.length > 1 ? 16 : 20, (radius * (isCompact ? 0.8 : 0.82)) , (radius * 2.6) / name.length));
  const ink = $derived(isFilled ? (look === "hint" ? "on-hint" : "on-role") : isSelected && !down ? "bg" : down || paused ? "muted" : "ink");
  const origin = { x: 0, y: 0 };
  const diamond = (r: number): string => `M0-${short(r)}L${short(r)} 0 0 ${short(r)}-${short(r)} 0Z`;
</script>

<g transform="translate({short(x)} {short(y)})">
  <circle r={clear} fill="var(--bg)" />
  {#if isSelected && !down}
    <circle r={radius} fill="var(--ink)" />
  {:else if isFilled && tone === "ink"}
    <rect x={-0.9 * radius} y={-0.9 * radius} width={1.8 * radius} height={1.8 * radius} rx="3" fill="var(--ink)" />
  {:else}
    <circle
      r={radius}
      fill={isFilled ? `var(--${look === "hint" ? "hint-fill" : edge})` : isBeyond ? "var(--beyond)" : "var(--bg)"}
      stroke="var(--{edge})"
      stroke-width={isTiny ? 1.5 : isSelected ? 3 : 2}
      stroke-dasharray={down ? (isTiny ? "2.6 2" : "5 4.2") : comes ? (isTiny ? "1.2 2.4" : "1.5 4") : undefined}
    />
  {/if}
  {#if !isTiny}<text class="b mid-a c-{ink}" y={letter * 0.36} font-size={letter}>{name}</text>{/if}
  {#if hasGauge}
    <path d={arc(origin, radius + 6, -126, 126)} fill="none" stroke="var(--hair)" stroke-width="2.5" />
    {#if fill > 0.004}
      <path
        d={arc(origin, radius + 6, -126, -126 + 252 * fill)}
        fill="none"
        stroke={comes ? "var(--ink)" : "var(--muted)"}
        stroke-width="2.5"
      />
    {/if}
  {/if}
  <g transform="translate({short(badge)} {short(-badge)}) scale({short(mark)})">
    {#if isStopped}
      {#if !isTiny}<circle r={isCompact ? 7 : 9} fill="var(--bg)" />{/if}
      <rect x="-4.5" y="-4.5" width="9" height="9" fill="var(--muted)" />
    {:else if down}
      {#if !isTiny}<circle r={isCompact ? 7 : 9} fill="var(--bg)" />{/if}
      <Glyph name="down" role="down" scale={isCompact ? 0.8 : 1} />
    {:else if node.state === "suspect" && (tone === null || !isFilled)}
      <circle r="8" fill="var(--bg)" stroke="var(--down)" stroke-width="1.6" />
      <text class="mid-a w7 c-down" y="4" font-size="11">{node.reporters.length}</text>
    {:else if paused}
      <circle r="9.5" fill="var(--bg)" />
      <path d="M-3-5.5V5.5M3-5.5V5.5" stroke="var(--ink)" stroke-width="2.6" />
    {:else if comes}
      {#if !isTiny}<circle r="8" fill="var(--bg)" stroke="var(--ink)" stroke-width="1.6" />{/if}
      <text class="mid-a w7 {isTiny && isSelected ? 'c-bg' : ''}" y="4" font-size="11">+</text>
    {/if}
  </g>
  {#if node.hints > 0}
    <!-- Top left if the other place is taken. -->
    <g transform="translate({short(radius * (node.state === 'up' ? 0.78 : -0.78))} {short(-radius * 0.78)})">
      <path d={diamond(hint + 2)} fill="var(--bg)" />
      <path d={diamond(hint)} fill="var(--hint-fill)" stroke="var(--hint)" stroke-width="1.2" />
      <text class="mid-a w7 c-on-hint" y={isCompact ? 3.5 : 4} font-size={node.hints > 99 ? 7 : node.hints > 9 ? 9 : isCompact ? 9 : 11}>
        {node.hints > 999 ? "…" : node.hints}
      </text>
    </g>
  {/if}
</g>

<style>
  circle {
    transition:
      fill var(--state-time) var(--ease),
      stroke var(--state-time) var(--ease);
  }
</style>
