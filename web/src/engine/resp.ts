/** The Redis protocol: commands to bytes, and RESP2 or RESP3 to replies. Of a huge reply only the beginning is kept. */
import { Malformed } from "./readers.ts";
import type { Reply } from "./reply.ts";

/** Of one reply. Both are more than the console prints. */
const ITEM_COUNT_MAX = 10_000;
const BYTES_MAX = 1 << 20;
const LINE_FEED = 10;

const LINES: Partial<Record<string, Extract<Reply, { text: string }>["kind"]>> = { "+": "status", "-": "error", ":": "integer", "(": "integer", ",": "double", "#": "boolean" };
const LISTS: Partial<Record<string, List["kind"]>> = { "*": "array", "~": "set", "%": "map", ">": "push" };

type List = Extract<Reply, { items: Reply[] }>;

export function encodeCommand(words: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const encoder = new TextEncoder();
  const parts = [encoder.encode(`*${words.length}`), ...words.flatMap((word) => [encoder.encode(`$${word.length}`), word])];
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length + 2, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    bytes.set([13, LINE_FEED], at + part.length);
    at += part.length + 2;
  }
  return bytes;
}

export class ReplyReader {
  readonly #decoder = new TextDecoder();
  #line = "";
  #bulk: { kind: "bulk" | "verbatim"; bytes: Uint8Array; length: number; read: number } | null = null;
  /** Lists that are not complete, the innermost last. */
  readonly #open: { list: List; length: number; read: number; isKept: boolean }[] = [];
  #itemsLeft = ITEM_COUNT_MAX;
  #bytesLeft = BYTES_MAX;
  #replies: Reply[] = [];

  /** Takes bytes that are cut anywhere, and returns the replies that they complete. Throws `Malformed`. */
  read(chunk: Uint8Array): Reply[] {
    for (let at = 0; at < chunk.length; ) {
      const bulk = this.#bulk;
      if (bulk === null) {
        const end = chunk.indexOf(LINE_FEED, at) + 1 || chunk.length;
        this.#line += this.#decoder.decode(chunk.subarray(at, end), { stream: true });
        at = end;
        if (this.#line.endsWith("\n")) this.#onLine();
        continue;
      }
      const { kind, bytes, length } = bulk;
      const part = chunk.subarray(at, at + length + 2 - bulk.read);
      if (bulk.read < bytes.length) bytes.set(part.subarray(0, bytes.length - bulk.read), bulk.read);
      bulk.read += part.length;
      at += part.length;
      if (bulk.read < length + 2) continue;
      this.#bulk = null;
      // A verbatim string begins with its format, as in "txt:".
      this.#onValue({ kind, bytes: kind === "verbatim" ? bytes.subarray(4) : bytes, omitted: length - bytes.length });
    }
    return this.#replies.splice(0);
  }

  #onLine(): void {
    const [type, text] = [this.#line.charAt(0), this.#line.slice(1, -2)];
    this.#line = "";
    const [line, list] = [LINES[type], LISTS[type]];
    if (line !== undefined) return this.#onValue({ kind: line, text });
    if (type === "_" || text === "-1") return this.#onValue({ kind: "nil" });
    if (!/^\d+$/.test(text) || (list === undefined && type !== "$" && type !== "=")) throw new Malformed("the reply is not RESP");
    const length = Number(text) * (list === "map" ? 2 : 1);
    if (list === undefined) {
      this.#bulk = { kind: type === "$" ? "bulk" : "verbatim", bytes: new Uint8Array(Math.min(length, this.#bytesLeft)), length, read: 0 };
      this.#bytesLeft -= this.#bulk.bytes.length;
    } else if (length === 0) {
      this.#onValue({ kind: list, items: [] });
    } else {
      this.#open.push({ list: { kind: list, items: [] }, length, read: 0, isKept: this.#itemsLeft > 0 });
    }
  }

  #onValue(value: Reply, isKept = this.#itemsLeft > 0): void {
    const parent = this.#open.at(-1);
    if (parent === undefined) {
      [this.#itemsLeft, this.#bytesLeft] = [ITEM_COUNT_MAX, BYTES_MAX];
      return void this.#replies.push(value);
    }
    this.#itemsLeft -= 1;
    if (isKept) parent.list.items.push(value);
    if (++parent.read < parent.length) return;
    this.#open.pop();
    this.#onValue({ ...parent.list, omitted: parent.length - parent.list.items.length }, parent.isKept);
  }
}
