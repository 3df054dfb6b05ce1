/**
 * Two small models that lessons draw beside the real store, and label as models: a ring of hashed tokens, which Kvorum does not
 * use, and a Bloom filter that is small enough to read.
 */

/** FNV-1a with the finalizer of MurmurHash3, as a fraction from 0 up to 1. */
export function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash ^ byte, 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) / 2 ** 32;
}

export interface Token {
  node: number;
  /** It owns the arc from the token before it up to its own position. The first arc begins below 0. */
  from: number;
  at: number;
}

export interface TokenRing {
  /** Clockwise. */
  tokens: Token[];
  /** The part of the ring that each node owns, in percent. */
  shares: number[];
  keyAt: number;
  /** The first token clockwise from the key. */
  tokenAt: number;
  /** The distinct nodes in the order in which a walk from the key meets them. */
  walk: number[];
}

export function tokenRing(nodeCount: number, tokensPerNode: number, key: string): TokenRing {
  const nodes = Array.from({ length: nodeCount }, (_, node) => node);
  const points = nodes
    .flatMap((node) => Array.from({ length: tokensPerNode }, (_, token) => ({ node, at: hashOf(`server-${String(node)}#${String(token)}`) })))
    .sort((one, other) => one.at - other.at);
  return ringOf(nodes, points, hashOf(key));
}

/** The same ring after these nodes have left it. */
export function without({ tokens, shares, keyAt }: TokenRing, removed: readonly number[]): TokenRing {
  return ringOf([...shares.keys()], tokens.filter(({ node }) => !removed.includes(node)), keyAt);
}

function ringOf(nodes: readonly number[], points: readonly Pick<Token, "node" | "at">[], keyAt: number): TokenRing {
  const tokens = points.map((point, index) => ({ ...point, from: (points.at(index - 1)?.at ?? 0) - (index === 0 ? 1 : 0) }));
  const shares = nodes.map((node) => Math.round(100 * tokens.reduce((sum, one) => sum + (one.node === node ? one.at - one.from : 0), 0)));
  const clockwise = [...tokens.filter(({ at }) => at >= keyAt), ...tokens.filter(({ at }) => at < keyAt)];
  return { tokens, shares, keyAt, tokenAt: clockwise[0]?.at ?? 0, walk: [...new Set(clockwise.map(({ node }) => node))] };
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
