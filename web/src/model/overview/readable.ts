/** Makes keys and values readable without losing anything: text with escapes, indented JSON, hexadecimal. */
import { type Word, bytesOf, hexOf } from "../../engine/words.ts";

export type Format = "json" | "text" | "hex";

export interface Readable {
  /** If any of them is an escape, every backslash is one too. Otherwise the text is exactly the word. */
  pieces: { text: string; isEscape: boolean }[];
  isCut: boolean;
}

const NAMED: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t", "\\": "\\\\" };
/** Characters that cannot be seen, or that reorder their neighbours. Joiners and tags are left, for emoji and some scripts need them. */
const INVISIBLE = /(?!\u200c|\u200d|[\u{e0020}-\u{e007f}])[\p{Cc}\p{Cf}\p{Co}\p{Zl}\p{Zp}]/u;
/** Indentation grows with the square of the depth. */
const JSON_DEPTH_MAX = 64;
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** The characters of UTF-8, and as a number each byte that belongs to none. */
export function* charactersOf(bytes: Uint8Array): Generator<string | number> {
  for (let at = 0; at < bytes.length; ) {
    const first = bytes[at] ?? 0;
    const length = first < 0xc0 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    const character = first < 0x80 ? String.fromCharCode(first) : decoder.decode(bytes.subarray(at, at + length));
    const isValid = !character.startsWith("\ufffd");
    yield isValid ? character : first;
    at += isValid ? length : 1;
  }
}

/** The first `lengthMax` characters, with the escapes of `redis-cli`. With `hasLines`, line feeds and tabs alone need no escapes. */
export function readable(word: Word, lengthMax = Infinity, hasLines = false): Readable {
  const characters: (string | number)[] = [];
  // A character has four bytes at most.
  for (const character of typeof word === "string" ? word : charactersOf(bytesOf({ hex: word.hex.slice(0, 8 * (lengthMax + 1)) }))) {
    if (characters.push(character) > lengthMax) break;
  }
  const isCut = characters.splice(lengthMax).length > 0;
  // Otherwise "cart:1 " would look like "cart:1".
  for (const at of hasLines ? [] : isCut ? [0] : [0, characters.length - 1]) if (characters[at] === " ") characters[at] = 0x20;
  const isPlain = (one: string | number): boolean => typeof one === "string" && (!INVISIBLE.test(one) || (hasLines && "\n\t".includes(one)));
  if (characters.every(isPlain)) return { pieces: [{ text: characters.join(""), isEscape: false }], isCut };

  const pieces: Readable["pieces"] = [];
  for (const character of characters) {
    const text = escaped(character);
    const [last, isEscape] = [pieces.at(-1), text !== character];
    if (last?.isEscape === isEscape) last.text += text;
    else pieces.push({ text, isEscape });
  }
  return { pieces, isCut };
}

export function escaped(character: string | number): string {
  if (typeof character === "number") return `\\x${character.toString(16)}`;
  return NAMED[character] ?? (INVISIBLE.test(character) ? hexOf(character).replace(/../g, "\\x$&") : character);
}

export function beginsLikeJson(word: Word): word is string {
  return typeof word === "string" && /^\s*[[{]/.test(word);
}

/**
 * An object or array of JSON with other white space, or `null` for anything else. It is not parsed and written again, because that
 * rounds numbers, sorts numeric keys and drops repeated ones.
 */
export function indentedJson(word: Word): string | null {
  if (!beginsLikeJson(word)) return null;
  let depth = 0;
  const line = (): string => {
    if (depth > JSON_DEPTH_MAX) throw new RangeError("nested too deeply");
    return `\n${"  ".repeat(depth)}`;
  };
  try {
    JSON.parse(word);
    return word.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[[\]{},:]|\s+/g, (token) => {
      if (token === "{" || token === "[") depth += 1;
      if (token === "}" || token === "]") depth -= 1;
      if (["{", "[", ","].includes(token)) return token + line();
      if (["}", "]"].includes(token)) return line() + token;
      return token === ":" ? ": " : token.startsWith('"') ? token : token.replace(/\s/g, "");
    });
  } catch {
    return null;
  }
}

export function formatted(word: Word, format: Format): Word {
  if (format === "hex") return hexOf(word).replace(/..(?=.)/g, "$& ");
  return (format === "json" ? indentedJson(word) : null) ?? word;
}
