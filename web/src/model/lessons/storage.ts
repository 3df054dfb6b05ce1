/** The lesson about the inside of a server: tables, and the filters that say what is not in them. */
import type { WorldOptions } from "../../engine/protocol.ts";
import { A, type Lesson, type Move, isDone, show, wait } from "./step.ts";
import { smallFilter } from "./filter.ts";

/** One server whose memtable is full after a few dozen keys. */
const SMALL_MEMTABLE: WorldOptions = { seed: "7", nodes: 1, n: 1, r: 1, w: 1, resolve: "lww", memtableBytes: 4_096 };

const KEY_COUNT = 120;
const nameOf = (number: number): string => `user:${String(number % KEY_COUNT).padStart(3, "0")}`;

/** In no order, so that each table has keys from everywhere. */
const FILL = Array.from({ length: KEY_COUNT }, (_, at): Move => ({
  ms: 10,
  ask: { verb: "put", key: nameOf(at * 37), value: `value-of-${String(at)}`, through: A, r: null, w: null },
}));

/** Nobody has put them, and they lie between keys that were put. */
const UNKNOWN = Array.from({ length: 1_000 }, (_, at) => `${nameOf(at)}:${String(at)}`);

const NAMES = Array.from({ length: KEY_COUNT }, (_, at) => nameOf(at));
const FILTER = smallFilter(NAMES.slice(0, 4), NAMES.slice(4));

export const bloom: Lesson = [
  {
    parts: show("tables"),
    world: { options: SMALL_MEMTABLE },
    node: A,
    key: nameOf(0),
    moves: [...FILL, wait(500)],
    isQuick: true,
    look: ({ requests, inside }) => {
      const tables = inside?.shards.reduce((sum, { tableCount }) => sum + tableCount, 0) ?? 0;
      return requests.every(isDone) && tables > 1 ? { truth: null, facts: { tables } } : null;
    },
  },
  {
    parts: [{ kind: "filter", filter: FILTER }],
    node: A,
    says: 0,
    moves: [wait(10)],
    look: () => {
      const { absent, falsePositive } = FILTER;
      return absent === undefined || falsePositive === undefined ? null : { truth: 0, facts: { absent: absent.key, fooled: falsePositive.key } };
    },
  },
  {
    parts: show("tables"),
    node: A,
    key: UNKNOWN[0] ?? "",
    says: 2,
    moves: [wait(100)],
    lookUp: { node: A, keys: UNKNOWN },
    look: ({ lookedUp }) => {
      if (lookedUp === null || lookedUp.fooledBy === null) return null;
      const { skipped, fooled, fooledBy } = lookedUp;
      const percent = (100 * fooled) / (skipped + fooled);
      return { truth: percent > 50 ? 0 : percent > 5 ? 1 : 2, facts: { asked: skipped + fooled, fooled, key: fooledBy } };
    },
  },
];
