/** A reply as redis-cli prints it in a terminal. Differs: UTF-8 stays readable, and a huge reply is cut. */
import type { Reply } from "../../engine/reply.ts";
import { charactersOf, escaped } from "../overview/readable.ts";

/** Of one reply. */
const LINE_COUNT_MAX = 1_000;
const BYTES_MAX = 64 << 10;

/** redis-cli has these escapes beside those of the Keys view. */
const ESCAPES: Partial<Record<string | number, string>> = { "\b": "\\b", "\x07": "\\a", '"': '\\"' };
/** redis-cli prints the replies of these without quotes, line by line. */
const PLAIN = /^(INFO|CLIENT (LIST|INFO)|CLUSTER (NODES|INFO))( |$)/;
const UTF8 = new TextDecoder("utf-8", { ignoreBOM: true });

export interface Printed {
  text: string;
  /** What was left out: elements of lists, and bytes of the last string. */
  omittedItems: number;
  omittedBytes: number;
}

/** `names`: the command's words in capitals. */
export function printReply(reply: Reply, names: readonly string[] = []): Printed {
  const isPlain = PLAIN.test(names.slice(0, 2).join(" "));
  let [linesLeft, bytesLeft, omittedItems, omittedBytes] = [LINE_COUNT_MAX, BYTES_MAX, 0, 0];

  function print(one: Reply, indent: string): string {
    if ("items" in one && one.items.length > 0) return printList(one, indent);
    linesLeft -= 1;
    if ("items" in one) return `(empty ${one.kind === "map" ? "hash" : one.kind})`;
    if (one.kind === "nil") return "(nil)";
    if (one.kind === "boolean") return one.text === "t" ? "(true)" : "(false)";
    const bytes = "bytes" in one ? one.bytes : new TextEncoder().encode(one.text);
    // A number is never cut.
    const shown = bytes.subarray(0, Math.max(bytesLeft, 64));
    const omitted = bytes.length - shown.length + ("omitted" in one ? (one.omitted ?? 0) : 0);
    bytesLeft -= shown.length;
    omittedBytes += omitted;
    const text = (one.kind === "bulk" && !isPlain ? quoted(shown) : UTF8.decode(shown).replaceAll("\r\n", "\n").trimEnd()) + (omitted > 0 ? "…" : "");
    return "bytes" in one || one.kind === "status" ? text : `(${one.kind}) ${text}`;
  }

  function printList({ kind, items, omitted = 0 }: Extract<Reply, { items: Reply[] }>, indent: string): string {
    const [step, mark] = kind === "map" ? [2, "#"] : [1, kind === "set" ? "~" : ")"];
    const count = (items.length + omitted) / step;
    const width = String(count).length;
    const rows: string[] = [];
    for (let at = 0; at < items.length && linesLeft > 0 && bytesLeft > 0; at += step) {
      const parts = items.slice(at, at + step).map((item) => print(item, indent + " ".repeat(width + 2)));
      rows.push(`${String(rows.length + 1).padStart(width)}${mark} ${parts.join(" => ")}`);
    }
    omittedItems += count - rows.length;
    return rows.join(`\n${indent}`);
  }

  const text = print(reply, "");
  return { text, omittedItems, omittedBytes };
}

/** In quotes, so that typing it gives the same bytes. */
function quoted(bytes: Uint8Array): string {
  return `"${Array.from(charactersOf(bytes), (character) => ESCAPES[character] ?? escaped(character)).join("")}"`;
}
