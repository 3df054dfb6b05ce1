/**
 * One server that fills up: first its memory, and then its disk, on which
 * compression gains some time.
 */
import type { NodePicture } from "kvorum";
import type { RequestModel } from "../scene.ts";
import {
  A,
  KEY,
  type Lesson,
  type Move,
  type Step,
  isDone,
  put,
  show,
  wait,
} from "./step.ts";

/**
 * The simulated disk really has this size, and the engine refuses writes when
 * only its reserve is left.
 */
export const DISK_BYTES = 576 << 10;
/** Of each cold cart. The hot one is so small that it does not count. */
export const CART_BYTES = 2_800;

const CART_COUNT = 135;
const ITEMS = ["milk", "bread", "tea", "rice", "eggs", "jam", "salt", "figs"];

const nameOf = (cart: number): string =>
  `cart:${String(100 + ((cart * 37) % 900))}`;

/**
 * Field names repeat and numbers differ, so it compresses as records usually
 * do.
 */
function contentOf(cart: number): string {
  const lines = Array.from({ length: 120 }, (_, line) => {
    const item =
      ITEMS[(cart * 7 + line * line + (cart >> 2) * line) % ITEMS.length] ?? "";
    const [count, price] = [
      1 + ((cart * 31 + line * 17) % 9),
      100 + ((cart * 131 + line * 977) % 900),
    ];
    return `item=${item};count=${String(count)};price=${String(price)};`;
  });
  return lines.join("").slice(0, CART_BYTES);
}

/** Writes these carts once each, and the hot one again after every third. */
function shop(from: number, to: number, showMs: number): Move[] {
  const moves = Array.from({ length: to - from }, (_, index): Move[] => {
    const cart = from + index;
    const ask = {
      verb: "put",
      key: nameOf(cart),
      value: contentOf(cart),
      through: A,
      r: null,
      w: null,
    } as const;
    const isHotDue = index % 3 === 2 || cart === to - 1;
    return [
      { ms: 20, showMs, ask },
      ...(isHotDue ? [put(20, A, ITEMS[cart % ITEMS.length] ?? "")] : []),
    ];
  });
  return [...moves.flat(), wait(200)];
}

/**
 * A full disk has no refusal word of its own. No other cause gives a valid put
 * this one.
 */
export const isRefusedForSpace = (request: RequestModel | undefined): boolean =>
  request?.outcome === "notDone" && request.why === "ERR";

const tableKibOf = (node: NodePicture | null): number =>
  Math.round((node?.shards[0]?.tableBytes ?? 0) / 1_024);

const EACH = {
  parts: show("machine"),
  node: A,
  isQuick: true,
  survey: [
    KEY,
    ...Array.from({ length: CART_COUNT }, (_, cart) => nameOf(cart)),
  ],
} satisfies Partial<Step>;

export const memory: Lesson = [
  {
    ...EACH,
    world: {
      options: {
        seed: "7",
        nodes: 1,
        n: 1,
        r: 1,
        w: 1,
        resolve: "lww",
        memtableBytes: 16 << 10,
      },
      script: `at 0s start n0\nat 0s size n0 ${String(DISK_BYTES)}\n`,
    },
    moves: shop(0, 5, 400),
    look: ({ requests, inside, lookedUp }) => {
      const { bytes = 0, bytesMax = 1 } = inside?.shards[0]?.memtable ?? {};
      const isFull = bytes + CART_BYTES > bytesMax;
      if (!requests.every(isDone) || !isFull || lookedUp?.onDisk.length !== 0)
        return null;
      return {
        truth: null,
        facts: {
          carts: lookedUp.inMemory.length,
          percent: Math.round((100 * bytes) / bytesMax),
        },
      };
    },
  },
  {
    ...EACH,
    says: 1,
    moves: shop(5, 45, 120),
    look: ({ requests, lookedUp }) => {
      if (
        !requests.every(isDone) ||
        lookedUp === null ||
        lookedUp.onDisk.length === 0
      )
        return null;
      return {
        truth: lookedUp.inMemory.includes(KEY) ? 1 : 0,
        facts: { cold: lookedUp.onDisk.length },
      };
    },
  },
  {
    ...EACH,
    says: 1,
    moves: shop(45, 51, 500),
    look: ({ requests, inside, insideBefore, lookedUp }) => {
      const [before, after] = [tableKibOf(insideBefore), tableKibOf(inside)];
      if (!requests.every(isDone) || lookedUp === null) return null;
      return {
        truth: after < before ? 1 : 0,
        facts: { before, after, cold: lookedUp.onDisk.length },
      };
    },
  },
  {
    ...EACH,
    says: 1,
    moves: shop(51, CART_COUNT, 70),
    look: ({ requests, lookedUp }) => {
      if (lookedUp === null) return null;
      const carts = lookedUp.inMemory.length + lookedUp.onDisk.length;
      return {
        truth: isRefusedForSpace(requests.findLast(({ key }) => key !== KEY))
          ? 1
          : 0,
        facts: { carts },
      };
    },
  },
];
