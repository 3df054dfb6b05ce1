/** Points and arcs on a circle around 0, 0. A turn of 0 is at the top, and turns go clockwise. */

export interface Point {
  x: number;
  y: number;
}

export function pointAt(turn: number, radius: number): Point {
  return { x: radius * Math.sin(2 * Math.PI * turn), y: -radius * Math.cos(2 * Math.PI * turn) };
}

const pair = ({ x, y }: Point): string => `${x.toFixed(1)} ${y.toFixed(1)}`;

export function arc(from: number, to: number, radius: number): string {
  return `M${pair(pointAt(from, radius))}A${String(radius)} ${String(radius)} 0 ${to - from > 0.5 ? "1" : "0"} 1 ${pair(pointAt(to, radius))}`;
}

export const line = (from: Point, to: Point): string => `M${pair(from)}L${pair(to)}`;
