/** A model of a Bloom filter that is small enough to read. Its lesson draws it beside the real store, and labels it as a model. */

/** FNV-1a with the finalizer of MurmurHash3, as a fraction from 0 up to 1. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash ^ byte, 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) / 2 ** 32;
}

const BIT_COUNT = 24;
const HASH_COUNT = 3;

/** A key, and the bits that its hashes pick. */
export interface Probe {
  key: string;
  bits: number[];
}

export interface SmallFilter {
  bits: boolean[];
  stored: Probe[];
  /** The first other key that the filter rules out, and the first that it does not. */
  absent: Probe | undefined;
  falsePositive: Probe | undefined;
}

export function smallFilter(keys: readonly string[], others: readonly string[]): SmallFilter {
  const probe = (key: string): Probe => ({ key, bits: Array.from({ length: HASH_COUNT }, (_, round) => Math.floor(hashOf(`${String(round)} ${key}`) * BIT_COUNT)) });
  const stored = keys.map(probe);
  const bits = Array.from({ length: BIT_COUNT }, (_, bit) => stored.some((one) => one.bits.includes(bit)));
  // Hashes that pick the same bit twice are harder to follow.
  const asked = others.map(probe).filter((one) => new Set(one.bits).size === HASH_COUNT);
  const isMaybe = (one: Probe): boolean => one.bits.every((bit) => bits[bit]);
  return { bits, stored, absent: asked.find((one) => !isMaybe(one)), falsePositive: asked.find(isMaybe) };
}
