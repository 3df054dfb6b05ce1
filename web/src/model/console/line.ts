/** A typed line as the words of a command. Source: `sdssplitargs` of Redis, which redis-cli uses. */

const ESCAPES: Partial<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" };
const SPACES = " \t\r\n";
const UTF8 = new TextEncoder();

/** `null` if a quote is not closed, or is followed by something other than a space. */
export function parseLine(line: string): Uint8Array[] | null {
  // One character for each byte, so that `\xff` and UTF-8 can stand in one word.
  const text = Array.from(UTF8.encode(line), (byte) => String.fromCharCode(byte)).join("");
  const words: Uint8Array[] = [];
  for (let at = 0; at < text.length; at++) {
    if (SPACES.includes(text.charAt(at))) continue;
    const start = at;
    while (at < text.length && !`${SPACES}"'`.includes(text.charAt(at))) at++;
    let word = text.slice(start, at);
    const quote = text.charAt(at);
    if (quote === '"' || quote === "'") {
      const opened = ++at;
      while (at < text.length && text[at] !== quote) at += text[at] === "\\" && (quote === '"' || text[at + 1] === "'") ? 2 : 1;
      if (at >= text.length || !SPACES.includes(text[at + 1] ?? " ")) return null;
      word += quote === '"' ? unescaped(text.slice(opened, at)) : text.slice(opened, at).replaceAll("\\'", "'");
    }
    words.push(Uint8Array.from(word, (character) => character.charCodeAt(0)));
  }
  return words;
}

function unescaped(text: string): string {
  return text.replace(/\\(x[0-9a-fA-F]{2}|.)/gs, (_, code: string) => (code.length > 1 ? String.fromCharCode(parseInt(code.slice(1), 16)) : (ESCAPES[code] ?? code)));
}

/** The words in capitals, to compare them with the names of commands and options. */
export function namesOf(words: readonly Uint8Array[]): string[] {
  const decoder = new TextDecoder();
  return words.map((word) => decoder.decode(word).toUpperCase());
}

/** What is shown instead of a command that may hold a password; `null` if it holds none. */
export function masked([name = "", ...rest]: readonly string[]): string | null {
  const command = `${name} ${rest[0] ?? ""}`;
  if (name === "AUTH" || name.endsWith("-CLI") || (["HELLO", "MIGRATE"].includes(name) && rest.some((word) => word.startsWith("AUTH")))) return `${name} ••••`;
  return command === "ACL SETUSER" || (["CONFIG", "SENTINEL"].includes(name) && rest.includes("SET") && rest.some((word) => /PASS|AUTH/.test(word))) ? `${command} ••••` : null;
}
