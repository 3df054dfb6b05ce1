/** The first lessons: a server, a ring of them, copies, quorums. */
import { A, B, D, F, FIVE, type Lesson, type Step, crash, drain, get, isDone, msOf, put, quorumOf, show, slow, start, valueOf, wait } from "./step.ts";
import { movedByModulo, movedCopies, percentOf, sharesOf } from "./moved.ts";

const ONE = { seed: "7", nodes: 1, n: 1, r: 1, w: 1, resolve: "siblings" } as const;

/** A server that says "stored" has it on its disk; but while it is away, nobody can read it. */
export const server: Lesson = [
  {
    parts: show("engine", "requests"),
    world: { options: ONE },
    node: A,
    moves: [put(0, A, "milk"), wait(50)],
    look: ({ requests: [stored] }) => (isDone(stored) ? { truth: null, facts: { ms: msOf(stored).toFixed(1) } } : null),
  },
  {
    parts: show("engine", "requests"),
    node: A,
    says: 2,
    moves: [crash(0, A), get(400, A), start(400, A), get(800, A), wait(50)],
    look: ({ requests: [refused, read] }) => {
      const value = valueOf(read);
      if (refused?.outcome !== "notDone" || read === undefined) return null;
      return { truth: value === null ? 0 : 2, facts: { value: value ?? "" } };
    },
  },
];

/** Five of six nodes run. The script is core's own notation. */
const FIVE_OF_SIX = [0, 1, 2, 3, 4].map((node) => `at ${(node * 0.05).toFixed(2)}s start n${String(node)}\n`).join("");

/** Places of copies, and those that another node has now. */
function movedOf(before: readonly (readonly number[])[], after: readonly (readonly number[])[]): { all: number; moved: number; toNew: number } {
  const isMoved = movedCopies(before, after).flat();
  const receivers = after.flat().filter((_, copy) => isMoved[copy]);
  return { all: isMoved.length, moved: receivers.length, toNew: receivers.filter((node) => node === F).length };
}

export const ring: Lesson = [
  {
    parts: show("modulo", "shares"),
    world: { options: { ...FIVE, nodes: 6 }, script: FIVE_OF_SIX },
    node: F,
    says: 0,
    moves: [start(0, F), wait(2_500)],
    look: ({ before, after }) => {
      const { all, moved, toNew } = movedOf(before.owners, after.owners);
      if (moved === 0 || toNew !== moved || after.moving.length > 0) return null;
      const percent = percentOf(movedCopies(before.owners, after.owners));
      return { truth: percent < 34 ? 0 : percent < 67 ? 1 : 2, facts: { percent, moved, all, modulo: percentOf(movedByModulo(before, after)) } };
    },
  },
  {
    parts: show("moved", "shares"),
    node: B,
    says: 0,
    moves: [drain(0, B), wait(6_000)],
    look: ({ before, after }) => {
      const held = before.nodes[B]?.partitions ?? 0;
      const { all, moved } = movedOf(before.owners, after.owners);
      if (after.nodes[B]?.isRunning !== false || after.moving.length > 0 || moved === 0) return null;
      return { truth: moved === held ? 0 : moved < all / 2 ? 1 : 2, facts: { moved, all } };
    },
  },
];

/** Even: no node has twice the share of another. */
function spreadOf(shares: readonly number[]): { isEven: boolean; least: number; most: number } {
  const [least, most] = [Math.min(...shares), Math.max(...shares)];
  return { isEven: most < 2 * least, least, most };
}

const lookAtShares: Step["look"] = ({ after }) => {
  const { isEven, least, most } = spreadOf(sharesOf(after));
  return after.moving.length > 0 ? null : { truth: isEven ? 0 : 1, facts: { least, most } };
};

const TOKEN_COUNTS = [1, 2, 4, 8, 16, 32, 64, 128];

/** Seven nodes with so many virtual nodes each. */
function virtualNodes(tokens: number): Step {
  return {
    parts: show("tokens"),
    world: { options: { ...FIVE, nodes: 7, tokens, partitions: 512 } },
    // With 16 virtual nodes, its walk meets one node twice.
    key: "cart:10",
    says: 0,
    moves: [wait(10)],
    sliders: [{ name: "tokens", value: tokens, stops: TOKEN_COUNTS }],
    adjusted: (_, count) => virtualNodes(count),
    look: lookAtShares,
  };
}

export const clockwise: Lesson = [
  {
    parts: show("circle"),
    world: { options: FIVE },
    moves: [put(0, A, "milk", 3), wait(50)],
    look: ({ key }) => (key?.copies.length === 3 ? { truth: null, facts: { nodes: { nodes: key.copies.map(({ node }) => node) } } } : null),
  },
  { parts: show("tokens"), world: { options: { ...FIVE, nodes: 7, partitions: 512 } }, says: 1, moves: [wait(10)], look: lookAtShares },
  virtualNodes(16),
  {
    parts: show("partitions", "shares"),
    world: { options: { seed: "7", nodes: 5 } },
    moves: [put(0, A, "milk", 3), wait(50)],
    look: ({ after, key }) => {
      const { least, most } = spreadOf(after.nodes.map(({ partitions }) => partitions));
      const fallback = key?.walk.find(({ role }) => role === "fallback");
      if (key === null || fallback === undefined || most - least > 1) return null;
      return { truth: null, facts: { least, most, owners: { nodes: after.owners[key.partition] ?? [] }, fallback: { nodes: [fallback.node] } } };
    },
  },
];

export const copies: Lesson = [
  {
    parts: show("circle", "requests"),
    world: { options: FIVE },
    moves: [put(0, D, "milk", 3), wait(50)],
    look: ({ requests: [stored], key }) => {
      const nodes = (key?.copies ?? []).filter((copy) => copy.hintFor === null && copy.isCurrent).map((copy) => copy.node);
      return isDone(stored) && stored.coordinator !== null && nodes.length === 3 ? { truth: null, facts: { nodes: { nodes }, coordinator: { nodes: [stored.coordinator] } } } : null;
    },
  },
  {
    parts: show("circle", "requests"),
    says: 0,
    moves: [crash(0, B), wait(2_500), crash(0, A), get(2_500, D), wait(1_200)],
    look: ({ requests: [read], key, after }) => {
      if (read === undefined || read.outcome === "running") return null;
      const value = valueOf(read);
      const gone = (after.owners[key?.partition ?? 0] ?? []).filter((owner) => after.nodes[owner]?.isRunning === false);
      return gone.length === 2 ? { truth: value === null ? 1 : 0, facts: { gone: gone.length, value: value ?? "" } } : null;
    },
  },
];

const LATE_MS = 100;

export const quorum: Lesson = [
  {
    parts: show("nodes", "times"),
    world: { options: FIVE },
    says: 0,
    moves: [slow(0, B, LATE_MS), put(100, A, "bread", 2), wait(1_000)],
    look: ({ requests: [two] }) => {
      if (!isDone(two)) return null;
      const ms = msOf(two);
      const nodes = quorumOf(two);
      return { truth: ms < LATE_MS / 2 ? 0 : ms < 1.5 * LATE_MS ? 1 : 2, facts: { ms: ms.toFixed(1), nodes: { nodes } } };
    },
  },
  {
    parts: show("nodes", "times"),
    says: 2,
    moves: [put(0, A, "milk", 3), wait(1_000)],
    look: ({ requests: [three] }) => {
      if (!isDone(three) || !three.votes.some((vote) => vote.node === B)) return null;
      const ms = msOf(three);
      return { truth: ms < LATE_MS / 2 ? 0 : ms < 1.5 * LATE_MS ? 1 : 2, facts: { ms: Math.round(ms) } };
    },
  },
];

