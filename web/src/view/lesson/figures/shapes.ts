/** Points and arcs on a circle around 0, 0. A turn of 0 is at the top, and turns go clockwise. */
import type { Flight } from "../../../model/scene.ts";

export interface Point {
  x: number;
  y: number;
}

export function pointAt(turn: number, radius: number, radiusY = radius): Point {
  return { x: radius * Math.sin(2 * Math.PI * turn), y: -radiusY * Math.cos(2 * Math.PI * turn) };
}

const pair = ({ x, y }: Point): string => `${x.toFixed(1)} ${y.toFixed(1)}`;

export function arc(from: number, to: number, radius: number): string {
  return `M${pair(pointAt(from, radius))}A${String(radius)} ${String(radius)} 0 ${to - from > 0.5 ? "1" : "0"} 1 ${pair(pointAt(to, radius))}`;
}

export const line = (from: Point, to: Point): string => `M${pair(from)}L${pair(to)}`;

export function between(from: Point, to: Point, part: number): Point {
  return { x: from.x + (to.x - from.x) * part, y: from.y + (to.y - from.y) * part };
}

/** Where a message is now. One that never arrives gets half way. */
export function flightAt({ from, to, sentUs, arrivesUs, fate }: Flight, nowUs: number, placeOf: (node: number) => Point): Point {
  const part = Math.min(1, Math.max(0, (nowUs - sentUs) / Math.max(1, arrivesUs - sentUs)));
  return between(placeOf(from), placeOf(to), fate === "arrives" ? part : part / 2);
}
