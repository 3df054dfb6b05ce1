/** The dial itself: ticks, arcs and tracks of the partitions, as few paths as possible. */
import type { Anchor, Spot } from "./labels.ts";
import { arc, at, radial, text } from "./polar.ts";
import { TRACK_WIDTH, TRACKED_NODES_MAX, type StageLayout } from "./stage.ts";

export interface DialLetter {
  readonly partition: number;
  readonly node: number;
  readonly x: number;
  readonly y: number;
}

/** Below an arc of this many pixels a letter of 11 px touches its neighbours. */
const LETTER_ARC_MIN = 11;

export function letters(layout: StageLayout, owners: readonly (readonly number[])[]): DialLetter[] {
  const step = 360 / owners.length;
  if (((layout.radius - layout.band / 2) * step * Math.PI) / 180 < LETTER_ARC_MIN) {
    return [];
  }
  return owners.flatMap(([node], partition) => {
    if (node === undefined) {
      return [];
    }
    const { x, y } = at(layout.centre, (partition + 0.5) * step, layout.radius - layout.band / 2);
    return [{ partition, node, x, y: y + 4 }];
  });
}

/** Ticks between partitions; every quarter has a long one of its own. */
export function ticks(layout: StageLayout, count: number): { fine: string; quarters: string } {
  const inner = layout.radius - layout.band;
  let fine = "";
  for (let partition = 0; partition < count; partition += 1) {
    if (partition % (count / 4) !== 0) {
      fine += radial(layout.centre, (partition * 360) / count, inner, layout.radius);
    }
  }
  return { fine, quarters: quarters(layout) };
}

export function quarters(layout: StageLayout): string {
  const inner = layout.radius - layout.band;
  return [0, 90, 180, 270].map((angle) => radial(layout.centre, angle, inner, layout.radius + (layout.compact ? 5 : 8))).join("");
}

/** Where the slot numbers of the quarters stand, outside the dial and its heat. */
export function numeralSpots(layout: StageLayout, isTracked: boolean): Spot[] {
  const anchors: readonly Anchor[] = ["middle", "start", "middle", "end"];
  return anchors.map((anchor, quarter) => {
    const reach = isTracked ? (quarter % 2 === 1 ? 24 : 30) : 17;
    const { x, y } = at(layout.centre, quarter * 90, layout.radius + reach);
    return { x: x + (anchor === "start" ? -6 : anchor === "end" ? 6 : 0), y: y + 4, anchor };
  });
}

/** Arcs of one node on the inner edge. */
export function arcsOf(layout: StageLayout, owners: readonly (readonly number[])[], node: number): string {
  const step = 360 / owners.length;
  const inner = layout.radius - layout.band;
  return owners
    .map(([primary], partition) => (primary === node ? arc(layout.centre, inner, partition * step + 0.35, (partition + 1) * step - 0.35) : ""))
    .join("");
}

export interface Track {
  /** `null` is all the others together. */
  readonly node: number | null;
  readonly path: string;
}

/** Too many partitions for letters: a track for each node, or the selected one against the rest. */
export function tracks(
  layout: StageLayout,
  owners: readonly (readonly number[])[],
  nodeCount: number,
  selected: number | null,
): Track[] {
  const step = 360 / owners.length;
  const width = nodeCount <= TRACKED_NODES_MAX ? layout.band / Math.max(1, nodeCount) : layout.band / 2;
  const inset = Math.min(1.5, TRACK_WIDTH / 6);
  const paths = new Map<number | null, string>();
  const order: (number | null)[] =
    nodeCount <= TRACKED_NODES_MAX ? Array.from({ length: nodeCount }, (_, node) => node) : [selected ?? 0, null];
  order.forEach((node) => paths.set(node, ""));
  owners.forEach(([primary], partition) => {
    if (primary === undefined) {
      return;
    }
    const node = paths.has(primary) ? primary : null;
    const place = order.indexOf(node);
    const angle = (partition + 0.5) * step;
    const outer = at(layout.centre, angle, layout.radius - place * width - inset);
    const inner = at(layout.centre, angle, layout.radius - (place + 1) * width + inset);
    paths.set(node, `${paths.get(node) ?? ""}M${text(outer)}L${text(inner)}`);
  });
  return order.map((node) => ({ node, path: paths.get(node) ?? "" }));
}

/** The heat is drawn in so many steps, of which the lowest is a thin line. */
const HEAT_LEVEL_COUNT = 8;

/**
 * A bar outside the dial for each partition with load, as one path for each level. A hot one also fills its part of the band, and
 * is wider than a narrow partition.
 */
export function heatBars(layout: StageLayout, heat: readonly { partition: number; rate: number }[], partitions: number): { share: number; width: number; path: string }[] {
  const peak = Math.max(1, heat[0]?.rate ?? 0);
  const mean = heat.reduce((sum, { rate }) => sum + rate, 0) / partitions;
  const lengthMax = layout.compact ? 12 : 20;
  const arcWidth = (2 * Math.PI * layout.radius) / partitions;
  const paths = new Map<number, string>();
  for (const { partition, rate } of heat.toReversed()) {
    // An even load has no hot partition, so it stays low all around.
    const share = Math.ceil((HEAT_LEVEL_COUNT * rate) / Math.max(peak, 8 * mean)) / HEAT_LEVEL_COUNT;
    const from = layout.radius + (share > 0.25 ? -layout.band : 1);
    const bar = radial(layout.centre, ((partition + 0.5) / partitions) * 360, from, layout.radius + 1 + share * lengthMax);
    paths.set(share, (paths.get(share) ?? "") + bar);
  }
  return [...paths].map(([share, path]) => ({ share, width: Math.max(0.8 * arcWidth, 7 * share), path }));
}
