<!-- All nodes with their labels, the client, and what stands where there is nothing yet. -->
<script lang="ts">
  import type { NodeSummary } from "kvorum";
  import { decimal, t } from "../../messages/index.svelte.ts";
  import { useScene } from "../context.ts";
  import { discsOf, isLandmark, LETTERED_RADIUS_MIN, LINE_HEIGHT, placeLabels, spotsOf, THINNED_MIN, type Spot } from "../geometry/labels.ts";
  import { textWidth } from "../geometry/measured.svelte.ts";
  import { short, type Point } from "../geometry/polar.ts";
  import { clientPoint, isClientTop, type Box, type StageLayout } from "../geometry/stage.ts";
  import type { StopRole } from "../geometry/walk.ts";
  import { isDown, nameIn, standingWords, stateName } from "../names.ts";
  import { sideOfEach } from "../standing.ts";
  import type { FigureDetail } from "./figure.ts";
  import Station from "./Station.svelte";

  let { layout, points, figure, busy, taken, held }: {
    layout: StageLayout;
    points: readonly Point[];
    figure: FigureDetail | null;
    /** Angles at which the walk stands. */
    busy: readonly number[];
    /** By the words of the walk. */
    taken: readonly Box[];
    /** The nodes that have to do with the selected key. */
    held: ReadonlyMap<number, StopRole>;
  } = $props();
  const scene = useScene();
  const ANCHORS = { start: "", middle: "mid-a", end: "end-a" } as const;
  const nodes = $derived(scene.picture?.nodes ?? []);
  const followed = $derived(scene.requests.find((request) => request.number === scene.followed) ?? null);
  const sides = $derived(scene.picture === null ? [] : sideOfEach(scene.picture));
  /** Seen from the selected node, or from where the followed request entered. */
  const here = $derived(sides[scene.selectedNode ?? -1] ?? sides[followed?.entry ?? -1] ?? sides.find((side) => side !== null) ?? null);
  const isBeyond = (node: number): boolean => here !== null && (sides[node] ?? here) !== here;
  const client = $derived.by(() => {
    const entry = followed?.entry;
    const node = entry === undefined ? undefined : points[entry];
    if (entry === undefined || node === undefined || (figure !== null && followed?.outcome !== "running")) {
      return null;
    }
    const from = figure !== null ? layout.centre : clientPoint(layout, layout.angles[entry] ?? 0, busy, taken);
    if (from === null) {
      return null;
    }
    const length = Math.hypot(from.x - node.x, from.y - node.y) || 1;
    const clear = layout.nodeClear + (layout.compact ? -1 : 1);
    const to = { x: node.x + ((from.x - node.x) / length) * clear, y: node.y + ((from.y - node.y) / length) * clear };
    return { from, to };
  });

  function words(node: NodeSummary, index: number, isAddressed: boolean): { text: string; look: string }[] {
    const said: { text: string; look: string }[] = [];
    if (followed?.coordinator === index) {
      said.push({ text: t("stage.coordinator"), look: "b c-ink" });
    }
    if (node.state !== "up") {
      said.push({ text: nodes.length > THINNED_MIN ? stateName(node) : standingWords(scene, node, index), look: node.state === "down" || node.state === "suspect" ? "c-down" : "c-muted" });
    } else if (isBeyond(index)) {
      said.push({ text: t("stage.beyond"), look: "c-muted" });
    }
    if (node.slowMs > 0) {
      said.push({ text: t("stage.slow", { ms: node.slowMs }), look: "c-muted" });
    }
    if (node.lossPermille > 0) {
      said.push({ text: t("stage.lossy", { percent: decimal(node.lossPermille / 10, node.lossPermille % 10 === 0 ? 0 : 1) }), look: "c-muted" });
    }
    if (isAddressed && node.listen !== "") {
      said.push({ text: node.listen, look: "c-muted" });
    }
    return said;
  }

  interface Line {
    text: string;
    look: string;
  }

  /** What is said of a node: in lines, or in one with its name where the disc has no room for that. */
  function linesOf(node: NodeSummary, index: number, isAddressed: boolean): Line[] {
    const said = words(node, index, isAddressed);
    if (nodes.length <= THINNED_MIN) {
      return said;
    }
    const isNamed = layout.nodeRadius < LETTERED_RADIUS_MIN;
    const text = [...(isNamed ? [nameIn(scene, index)] : []), ...said.map((one) => one.text)].join(", ");
    return text === "" ? [] : [{ text, look: said[0]?.look ?? (isPlain(index) ? "c-quiet" : "b c-ink") }];
  }

  const isPlain = (index: number): boolean => index !== scene.selectedNode && !held.has(index);

  /** The first are those that must not go without their words. */
  function urgency(node: NodeSummary, index: number): number {
    if (index === scene.selectedNode) {
      return 0;
    }
    if (isDown(node.state) || node.state === "suspect" || isBeyond(index) || node.slowMs > 0 || node.lossPermille > 0) {
      return 1;
    }
    if (held.has(index) || followed?.coordinator === index) {
      return 2;
    }
    return node.state !== "up" ? 3 : isLandmark(index, nodes.length) ? 4 : 5;
  }

  /** What is said of nodes, and where there is room for it. */
  function labelled(isAddressed: boolean): { said: { node: number; words: Line[] }[]; placed: ReadonlyMap<number, Spot> } {
    const isThinned = nodes.length > THINNED_MIN;
    const said = nodes
      .map((node, index) => ({ node: index, words: linesOf(node, index, isAddressed), urgency: urgency(node, index) }))
      .filter((one) => one.words.length > 0 && (!isThinned || one.urgency < 5))
      .sort((a, b) => a.urgency - b.urgency);
    const placed = placeLabels(
      layout,
      said.flatMap(({ node, words: own }) => {
        const point = points[node];
        const widths = own.map((line) => textWidth(line.text, 12, line.look.startsWith("b ") ? 600 : 400));
        return point === undefined ? [] : [{ node, widths, spots: spotsOf(layout, point, node, nodes.length, own.length, isAddressed) }];
      }),
      discsOf(layout, points),
    );
    return { said, placed };
  }

  const labels = $derived.by(() => {
    if (layout.compact) {
      return [];
    }
    // Addresses of all nodes, or of none: the list of members has them too.
    const addressed = scene.mode === "live" && nodes.length <= THINNED_MIN ? labelled(true) : null;
    const { said, placed } = addressed?.said.every(({ node }) => addressed.placed.has(node)) === true ? addressed : labelled(false);
    return said.flatMap(({ node, words: own }) => {
      const spot = placed.get(node);
      return spot === undefined ? [] : own.map((line, index) => ({ ...line, node, index, x: spot.x, y: spot.y + index * LINE_HEIGHT, anchor: ANCHORS[spot.anchor] }));
    });
  });
</script>

{#if client}
  {const half = $derived(layout.compact ? 5 : 7)}
  <path d="M{short(client.from.x)} {short(client.from.y)}L{short(client.to.x)} {short(client.to.y)}" stroke="var(--casing)" stroke-width="5" />
  <path d="M{short(client.from.x)} {short(client.from.y)}L{short(client.to.x)} {short(client.to.y)}" stroke="var(--flight)" stroke-width="1.5" stroke-dasharray="2 3" />
  <rect x={client.from.x - half} y={client.from.y - half} width={2 * half} height={2 * half} fill="var(--bg)" stroke="var(--ink)" stroke-width="1.8" />
  {#if figure !== null}
    <text class="halo c-muted mid-a" font-size="12" x={client.from.x} y={client.from.y + (client.to.y > client.from.y ? -10 : 19)}>{t("stage.client")}</text>
  {:else if !layout.compact}
    {const isTop = $derived(isClientTop(layout, client.from))}
    <text class="c-muted {isTop ? '' : 'mid-a'}" font-size="12" x={client.from.x + (isTop ? 14 : 0)} y={client.from.y + (isTop ? 4 : 24)}>{t("stage.client")}</text>
  {/if}
{/if}
{#each points as point, index (index)}
  {const node = $derived(nodes[index])}
  {#if node}
    <Station {node} name={nameIn(scene, index)} x={point.x} y={point.y} radius={layout.nodeRadius} clear={layout.nodeClear} tone={figure === null ? null : (figure.tones[index] ?? "plain")} role={held.get(index)} isSelected={figure === null && scene.selectedNode === index} isBeyond={figure === null && isBeyond(index)} isCompact={layout.compact} />
  {:else}
    <circle cx={point.x} cy={point.y} r={layout.nodeRadius} fill="var(--bg)" stroke="var(--ink)" stroke-width="2" />
  {/if}
{/each}
{#each labels as label (`${String(label.node)} ${String(label.index)}`)}
  <text class="halo {label.look} {label.anchor}" font-size="12" x={short(label.x)} y={short(label.y)} data-label={label.node}>{label.text}</text>
{/each}
