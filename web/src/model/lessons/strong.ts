/** The lesson on a strong key: each write and each read needs a majority of its owners. */
import { A, B, C, D, type Lesson, STRONG, crash, get, isDone, put, quorumOf, setup, show, start, valueOf, wait } from "./step.ts";

export const strong: Lesson = [
  {
    parts: show("nodes", "requests"),
    world: { options: STRONG },
    says: 1,
    moves: [setup(put(0, A, "milk")), crash(200, B), put(2_500, D, "bread"), wait(300)],
    look: ({ requests: [, stored] }) => {
      if (!isDone(stored) || stored.coordinator === null) return null;
      return { truth: 1, facts: { proposer: { nodes: [stored.coordinator] }, nodes: { nodes: quorumOf(stored) } } };
    },
  },
  {
    parts: show("nodes", "requests"),
    says: 1,
    moves: [crash(0, A), start(2_500, B), get(1_000, B), wait(300)],
    look: ({ requests: [read] }) => {
      const value = valueOf(read);
      if (value === null || read?.coordinator !== B) return null;
      return { truth: value === "bread" ? 1 : 0, facts: { value } };
    },
  },
  {
    parts: show("nodes", "requests"),
    says: 1,
    moves: [crash(0, C), get(4_000, B), wait(3_000)],
    look: ({ requests: [read] }) => (read?.outcome === "notDone" ? { truth: 1, facts: {} } : isDone(read) ? { truth: 0, facts: {} } : null),
  },
];
