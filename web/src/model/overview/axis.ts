/** Round values for an axis, from 0 to the first one that is at least `peak`: five at most. */
export function ticksUpTo(peak: number): number[] {
  const top = Math.max(peak, 1);
  const power = 10 ** Math.floor(Math.log10(top / 4));
  const step = power * ([1, 2, 5].find((factor) => 4 * factor * power >= top) ?? 10);
  return Array.from({ length: Math.ceil(top / step) + 1 }, (_, index) => index * step);
}
