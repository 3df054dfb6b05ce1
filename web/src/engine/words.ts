/** Keys and values as the admin port sends them, and as they stand in an address. */

/** Text, or any bytes. */
export type Word = string | { hex: string };

export function bytesOf(word: Word): Uint8Array {
  if (typeof word === "string") return new TextEncoder().encode(word);
  return new Uint8Array(word.hex.length / 2).map((_, index) => parseInt(word.hex.slice(2 * index, 2 * index + 2), 16));
}

export function hexOf(word: Word): string {
  return typeof word === "string" ? Array.from(bytesOf(word), (byte) => byte.toString(16).padStart(2, "0")).join("") : word.hex;
}

export function isSameWord(one: Word, other: Word): boolean {
  return typeof one === "string" && typeof other === "string" ? one === other : hexOf(one) === hexOf(other);
}

export function percentEncoded(word: Word): string {
  return hexOf(word).replace(/../g, (digits) => {
    const character = String.fromCharCode(parseInt(digits, 16));
    return /[\w.:~-]/.test(character) ? character : `%${digits.toUpperCase()}`;
  });
}

/** A `%` that begins no escape stands for itself, and so does `+`. */
export function percentDecoded(text: string): Word {
  const word = { hex: text.replace(/%([\da-f]{2})|[^%]+|%/gi, (plain, digits?: string) => digits?.toLowerCase() ?? hexOf(plain)) };
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytesOf(word));
  } catch {
    return word;
  }
}
