/** The lessons about trouble: what is read while copies differ, cuts, conflicts, failures, and what heals them. */
import type { ClusterPicture } from "kvorum";
import { overlap } from "./overlap.ts";
import {
  A, B, C, D, E, FIVE, type Lesson, type Move, type Result, STRONG, type Seen,
  crash, cut, get, heal, isDone, merge, put, reachersOf, setup, show, slow, start, valueOf, wait, wipe,
} from "./step.ts";

const SMALL: number[] = [A, B];
const LARGE: number[] = [C, D, E];

export const consistency: Lesson = [
  {
    parts: show("nodes", "requests"),
    world: { options: FIVE },
    says: 2,
    moves: [setup(put(0, A, "old", 3)), slow(200, B, 300), put(50, A, "new", 1), get(20, B, 1), get(1_500, B, 1), wait(700)],
    look: ({ requests: [, , early, late] }) => {
      const [first, last] = [valueOf(early), valueOf(late)];
      if (first === null || last === null) return null;
      return { truth: first === "new" ? 0 : last === "new" ? 2 : 1, facts: { first, last } };
    },
  },
  overlap({ n: 3, r: 2, w: 2 }),
];

/** Who was served on the two sides: both, the larger one, the smaller one, nobody. */
function servedOf({ requests: [small, large] }: Seen): number | null {
  if (small === undefined || large === undefined) return null;
  const [isSmall, isLarge] = [isDone(small), isDone(large)];
  // Whose outcome nobody knows was neither served nor refused.
  if ([small, large].some(({ outcome }) => outcome !== "done" && outcome !== "notDone")) return null;
  return isSmall && isLarge ? 0 : isLarge ? 1 : isSmall ? 2 : 3;
}

/** By its end each side knows that the other is away. */
const CUT_IN_TWO = [put(0, A, "milk"), cut(200, SMALL, LARGE), wait(4_000)];

export const cap: Lesson = [
  {
    parts: show("nodes", "requests"),
    world: { options: FIVE },
    says: 0,
    prelude: CUT_IN_TWO,
    moves: [put(0, A, "milk, bread", 2), put(100, C, "milk, cheese", 2), wait(300)],
    look: (seen) => {
      const truth = servedOf(seen);
      const carts = seen.key?.siblings.length ?? 0;
      return truth === null || carts < 2 ? null : { truth, facts: { carts } };
    },
  },
  {
    parts: show("nodes", "requests"),
    world: { options: STRONG },
    says: 2,
    prelude: CUT_IN_TWO,
    moves: [put(0, A, "milk, bread"), put(100, C, "milk, cheese"), get(100, C), get(100, B), wait(300)],
    look: (seen) => {
      const [small, large, refused, read] = seen.requests;
      const truth = servedOf(seen);
      const owners = seen.after.owners[seen.key?.partition ?? 0] ?? [];
      const majority = owners.filter((owner) => SMALL.includes(owner));
      const value = valueOf(read);
      // Consistent: the key has one value, one side reads it, and the other side answers nothing.
      const isConsistent = seen.key?.siblings.length === 1 && value === small?.value && large?.outcome === "notDone" && refused?.outcome === "notDone";
      if (truth === null || value === null || !isConsistent || 2 * majority.length <= owners.length) return null;
      return { truth, facts: { served: { nodes: majority }, refused: { nodes: LARGE }, value } };
    },
  },
  {
    parts: show("nodes", "requests"),
    says: 1,
    moves: [heal(0), get(3_000, C), wait(300)],
    look: ({ requests: [read] }) => {
      const value = valueOf(read);
      return { truth: value === null ? 2 : value === "milk, bread" ? 1 : 0, facts: { value: value ?? "" } };
    },
  },
];

/** Both sides of a cut write, and the cable is mended. */
const TWO_CARTS = [setup(put(0, A, "milk")), cut(200, SMALL, LARGE), put(2_500, A, "milk, bread"), put(100, C, "milk, cheese"), heal(300), get(3_000, D, 3), wait(300)];

function cartsOf({ requests }: Seen): Result | null {
  const read = requests.at(-1);
  const values = isDone(read) ? read.received?.values : undefined;
  if (values === undefined || requests.filter(({ verb }) => verb === "put").some((one) => !isDone(one))) return null;
  const [hasBread, hasCheese] = ["bread", "cheese"].map((what) => values.some((value) => value.includes(what)));
  return { truth: hasBread && hasCheese ? 2 : hasBread ? 0 : 1, facts: { count: values.length, first: values[0] ?? "", second: values[1] ?? "" } };
}

const MERGED = "milk, bread, cheese";

export const conflict: Lesson = [
  { parts: show("nodes", "versions"), world: { options: FIVE }, says: 2, moves: TWO_CARTS, look: cartsOf },
  {
    parts: show("merge"),
    says: 0,
    // The pause lets the client hear its answer before it writes, at any speed.
    moves: [get(0, A, 3), wait(100), merge(100, A, MERGED), get(300, D, 3), wait(300)],
    look: ({ requests: [both, stored, read] }) => {
      const values = isDone(read) ? read.received?.values : undefined;
      if (both?.received?.values.length !== 2 || !isDone(stored) || values?.includes(MERGED) !== true) return null;
      return { truth: values.length - 1, facts: { value: MERGED } };
    },
  },
  { parts: show("nodes", "versions"), world: { options: { ...FIVE, resolve: "lww" } }, says: 1, moves: TWO_CARTS, look: cartsOf },
];

export const failure: Lesson = [
  {
    parts: show("probes"),
    world: { options: FIVE },
    node: B,
    says: 1,
    moves: [cut(0, [A], [B]), wait(6_000)],
    look: ({ after, downs, sinceUs }) => {
      const isDown = after.nodes[B]?.state === "down" || downs.length > 0;
      const nodes = reachersOf(after, B);
      return nodes.length === 0 ? null : { truth: isDown ? 0 : 1, facts: { seconds: Math.round((after.nowUs - sinceUs) / 1e6), nodes: { nodes } } };
    },
  },
  {
    parts: show("probes"),
    node: B,
    moves: [heal(0), crash(500, B), wait(3_000)],
    look: ({ downs, sinceUs }) => {
      const down = downs.find(({ of }) => of === B);
      return down === undefined ? null : { truth: null, facts: { nodes: { nodes: down.reporters }, seconds: ((down.atUs - sinceUs - 500_000) / 1e6).toFixed(1) } };
    },
  },
];

/** Above 16 members a node tells its news to 8 others only. */
const MANY = Array.from({ length: 20 }, (_, node) => node);
const newsOfB = ({ suspicions }: ClusterPicture): ClusterPicture["suspicions"] => suspicions.filter(({ of }) => of === B);
const doAllKnow = (picture: ClusterPicture): boolean => newsOfB(picture).length === MANY.length - 1;

export const gossip: Lesson = [
  {
    parts: show("gossip"),
    world: { options: { ...FIVE, nodes: MANY.length } },
    node: B,
    says: 2,
    // After a power cut no connection is closed, so only a probe finds out.
    moves: [...MANY.map((node) => slow(0, node, 25)), crash(10, B, true), wait(10)],
    watch: { every: { ms: 60, showMs: 300 }, countMax: 100, until: doAllKnow },
    look: ({ after, trail }) => {
      const first = trail.find((picture) => newsOfB(picture).length > 0);
      if (first === undefined || !doAllKnow(after)) return null;
      const probed = newsOfB(after).filter(({ own }) => own).length;
      const heard = newsOfB(after).length - probed;
      return { truth: heard > probed ? 2 : 1, facts: { heard, seconds: ((after.nowUs - first.nowUs) / 1e6).toFixed(1) } };
    },
  },
];

const keepersOf = ({ key }: Seen): number[] => (key?.copies ?? []).filter((copy) => copy.hintFor === B).map((copy) => copy.node);
const hasB = ({ key }: Seen): boolean => key?.copies.some((copy) => copy.node === B && copy.hintFor === null && copy.isCurrent) === true;

export const hint: Lesson = [
  {
    parts: show("circle", "requests"),
    world: { options: FIVE },
    node: D,
    says: 1,
    moves: [crash(0, B), put(2_500, A, "milk", 3), wait(1_200)],
    look: (seen) => {
      const [stored] = seen.requests;
      const nodes = keepersOf(seen);
      if (stored === undefined || stored.outcome === "running" || nodes.length !== 1) return null;
      return { truth: isDone(stored) ? 1 : 0, facts: { nodes: { nodes } } };
    },
  },
  {
    parts: show("circle"),
    node: D,
    moves: [start(0, B), wait(2_500)],
    look: (seen) => (hasB(seen) && keepersOf(seen).length === 0 && seen.after.nodes.every((node) => node.hints === 0) ? { truth: null, facts: {} } : null),
  },
];

export const repair: Lesson = [
  {
    parts: show("nodes", "requests"),
    world: { options: FIVE },
    node: D,
    moves: [setup(put(0, A, "milk", 3)), crash(200, B), put(2_500, A, "bread", 3), wait(100)],
    look: (seen) => {
      const nodes = keepersOf(seen);
      return isDone(seen.requests[1]) && nodes.length > 0 ? { truth: null, facts: { nodes: { nodes } } } : null;
    },
  },
  {
    parts: show("nodes", "tree"),
    node: B,
    // It ends after b has rebuilt its trees, and before the owners next compare them.
    moves: [wipe(0, D), start(500, B), wait(550)],
    look: (seen) => {
      const tree = seen.inside?.tree;
      if (tree === undefined || tree.partition !== seen.key?.partition || hasB(seen) || keepersOf(seen).length > 0) return null;
      const [branches, leaves] = [tree.branches, tree.leaves].map((level) => level.filter((state) => state === "differs").length);
      return branches === 1 && leaves === 1 ? { truth: null, facts: { other: { nodes: [tree.other] }, branches, leaves, all: tree.branches.length } } : null;
    },
  },
  {
    parts: show("nodes", "tree"),
    node: B,
    says: 2,
    moves: [wait(8_000)],
    look: (seen) => {
      const tree = seen.inside?.tree;
      if (seen.requests.length > 0 || tree === undefined) return null;
      return { truth: hasB(seen) && tree.root === tree.otherRoot ? 2 : 0, facts: { value: seen.key?.siblings[0]?.value ?? "" } };
    },
  },
];

const ALL = [A, B, C, D, E];

/** Enough to fill a memtable of 4 KiB once. */
const MORE_CARTS = Array.from({ length: 30 }, (_, at): Move => ({
  ms: 10,
  showMs: at === 0 ? 1_200 : 200,
  ask: { verb: "put", key: `cart:${String(43 + at)}`, value: "tea, ".repeat(32), through: A, r: null, w: null },
}));

export const power: Lesson = [
  {
    parts: show("flush"),
    world: { options: { ...FIVE, memtableBytes: 4_096 } },
    node: A,
    says: 1,
    moves: [put(0, A, "milk"), ...MORE_CARTS, wait(200)],
    isQuick: true,
    look: ({ requests, inside }) => {
      const shard = inside?.shards[0];
      const found = shard?.read.find(({ answer }) => answer === "found");
      const table = shard?.levels.flat(2).find(({ number }) => number === found?.table);
      if (!requests.every(isDone)) return null;
      return { truth: found === undefined ? 2 : table === undefined ? 0 : 1, facts: { entries: table?.entries ?? 0 } };
    },
  },
  {
    parts: show("flush", "requests"),
    node: A,
    says: 1,
    moves: [put(0, A, "bread"), ...ALL.map((node) => crash(node === A ? 50 : 0, node, true)), ...ALL.map((node) => start(node === A ? 1_000 : 0, node)), get(4_000, E), wait(1_200)],
    look: ({ requests: [stored, read] }) => {
      if (!isDone(stored) || read === undefined || read.outcome === "running") return null;
      const value = valueOf(read);
      return { truth: value === "bread" ? 1 : 0, facts: { value: value ?? "" } };
    },
  },
];

/** A write that one node alone has acknowledged, and then that node loses its disk. */
const lose = (w: number): Lesson[number]["moves"] => [cut(0, [A], [B, C, D, E]), put(100, A, "milk", w), wipe(1_900, A), heal(1_000), start(10, A), wait(500)];

export const promise: Lesson = [
  {
    parts: show("nodes", "requests", "verdict"),
    world: { options: FIVE },
    says: 0,
    moves: lose(1),
    isJudged: true,
    look: ({ requests: [stored], violations }) =>
      isDone(stored) ? { truth: violations.includes("C2") ? 0 : 1, facts: {} } : null,
  },
  {
    parts: show("nodes", "requests", "verdict"),
    world: { options: FIVE },
    says: 1,
    moves: lose(2),
    isJudged: true,
    look: ({ requests: [stored], violations }) =>
      stored === undefined || isDone(stored) ? null : { truth: violations.length > 0 ? 0 : 1, facts: {} },
  },
];

