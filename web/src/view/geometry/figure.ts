/** The ring in a figure: the nodes stand on a circle, or just inside a dial, and their notes and the key's name stand outside. */
import { at, type Point } from "./polar.ts";
import { meets, type Box, type StageLayout } from "./stage.ts";

/** `em`: the font size in pixels. */
export interface Room {
  readonly width: number;
  readonly height: number;
  readonly em: number;
}

/** In em: the longest word of a note, a line, and the gap between the dial and a note. */
const NOTE = { word: 6.2, line: 1.25, gap: 0.45 } as const;
/** Notes stay this many degrees above or below the ring's widest place, where a phone has no room. */
const SIDE_DEGREES = 22;
const KEY_SHIFTS = [0, -6, 6, -12, 12, -18, 18, -26, 26, -36, 36];

export function figureLayout({ width, height, em }: Room, angles: readonly number[], hasNotes: boolean, hasDial: boolean): StageLayout {
  const nodeCount = angles.length;
  const top = hasNotes ? (NOTE.line + NOTE.gap) * em + 4 : 6;
  const bottom = hasNotes ? Math.max(6, 3 * em - 0.04 * height) : 6;
  const across = hasNotes ? (width / 2 - NOTE.word * em) / Math.cos((SIDE_DEGREES * Math.PI) / 180) : width / 2 - 6;
  const radius = Math.max(50, Math.min((height - top - bottom) / 2, across));
  const band = hasDial ? Math.min(20, radius * 0.1) : 0;
  const nodeRadius = Math.min(Math.max(13, radius * 0.135), (radius * 2) / nodeCount);
  const nodeRing = radius - 1.4 * band - nodeRadius;
  return {
    width,
    height,
    centre: { x: width / 2, y: (height + top - bottom) / 2 },
    radius,
    band,
    nodeRing,
    nodeRadius,
    nodeClear: nodeRadius + 1,
    nodeStagger: 0,
    nodeSpace: nodeCount > 1 ? 2 * nodeRing * Math.sin(Math.PI / nodeCount) : Infinity,
    angles,
    gap: 4,
    compact: true,
    corners: [],
  };
}

export interface NotePlace extends Box {
  /** Above and below the ring a note is one line. Beside it, it is aligned towards the ring. */
  readonly align: "center" | "left" | "right";
  readonly isUpper: boolean;
}

/** `widths`: of the note's lines. The note at the top steps aside for the name of a key at `keyAngle`. */
export function notePlace(layout: StageLayout, em: number, node: number, widths: readonly number[], keyAngle: number | null): NotePlace {
  const own = layout.angles[node] ?? 0;
  const isUpper = own <= 90 || own >= 270;
  const side = own < 180 ? 90 : 270;
  const angle = Math.abs(own - side) >= SIDE_DEGREES ? own : side + (isUpper === own < 180 ? -SIDE_DEGREES : SIDE_DEGREES);
  const { x, y } = at(layout.centre, angle, layout.radius + NOTE.gap * em);
  const rows = (lines: number): Pick<NotePlace, "top" | "bottom" | "isUpper"> => {
    const height = lines * NOTE.line * em;
    return { isUpper, top: isUpper ? y - height : y, bottom: isUpper ? y : y + height };
  };
  if (own % 180 === 0) {
    const width = widths.reduce((sum, one) => sum + one + em / 3, 0);
    const left = Math.min(layout.width - width, own === 0 && (keyAngle ?? 0) > 338 ? x - em / 2 : x - width / 2);
    return { align: "center", left, right: left + width, ...rows(1) };
  }
  const width = Math.min(Math.max(1, ...widths), own < 180 ? layout.width - x : x);
  const lines = widths.reduce((sum, one) => sum + Math.ceil(one / width), 0);
  return own < 180 ? { align: "left", left: x, right: x + width, ...rows(lines) } : { align: "right", left: x - width, right: x, ...rows(lines) };
}

/** The top left corner of a key's name: as near to its arc as the notes allow. */
export function keyPlace(layout: StageLayout, em: number, angle: number, width: number, notes: readonly Box[]): Point | null {
  for (const shift of KEY_SHIFTS) {
    const { x, y } = at(layout.centre, angle + shift, (layout.band > 0 || shift !== 0 ? layout.radius : layout.radius - 0.4 * layout.nodeRadius) + NOTE.gap * em);
    const left = x < layout.centre.x ? x - width : x;
    const top = y < layout.centre.y ? y - NOTE.line * em : y;
    const box = { left: left - 3, right: left + width + 3, top, bottom: top + NOTE.line * em };
    if (left >= 0 && left + width <= layout.width && box.bottom <= layout.height && !notes.some((note) => meets(note, box))) return { x: left, y: top };
  }
  return null;
}
