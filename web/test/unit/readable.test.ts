import { createHash } from "node:crypto";
import { describe, expect, it } from "vitest";
import { type Word, hexOf } from "../../src/engine/words.ts";
import { ALL_KEYS, addressOf, hashOf } from "../../src/model/overview/address.ts";
import { ticksUpTo } from "../../src/model/overview/axis.ts";
import { formatted, indentedJson, readable } from "../../src/model/overview/readable.ts";

const ANY_BYTES = Array.from({ length: 500 }, (_, seed) => createHash("sha512").update(String(seed)).digest("hex"));
const shown = (word: Word, lengthMax = Infinity, hasLines = false): string => readable(word, lengthMax, hasLines).pieces.map(({ text }) => text).join("");

describe("text with escapes", () => {
  it("leaves text as it is", () => {
    for (const text of ["서울 <b>", "C:\\x00", "👩‍👧", "a\n\tb", ""]) expect(readable(text, 99, true).pieces).toEqual([{ text, isEscape: false }]);
  });

  it("escapes only what is no text or cannot be seen, and then backslashes too", () => {
    expect(shown({ hex: `8004${hexOf("서울\\x00")}00ec84` })).toBe(String.raw`\x80\x04` + "서울" + String.raw`\\x00\x00\xec\x84`);
    expect(shown("a\nb\u202e")).toBe(String.raw`a\nb\xe2\x80\xae`);
    expect(shown({ hex: "c0afeda080efbbbf" })).toBe(String.raw`\xc0\xaf\xed\xa0\x80\xef\xbb\xbf`);
  });

  it("shows a space at either end of a key", () => {
    expect([shown(" a b "), shown("a b", 2)]).toEqual([String.raw`\x20a b\x20`, "a "]);
  });

  it("can be read back to the same bytes", () => {
    const named: Record<string, string> = { "\\n": "0a", "\\r": "0d", "\\t": "09", "\\\\": "5c" };
    for (const hex of ANY_BYTES) expect(shown({ hex }).replace(/\\x(..)|\\.|./gu, (one, digits?: string) => digits ?? named[one] ?? hexOf(one))).toBe(hex);
  });

  it("is cut between characters", () => {
    expect([shown("😀😀😀", 2), shown({ hex: hexOf("\0😀😀") }, 2)]).toEqual(["😀😀", "\\x00😀"]);
    expect([2, 3].map((length) => readable({ hex: hexOf("😀😀😀") }, length).isCut)).toEqual([true, false]);
  });

  it("has hexadecimal beside it", () => {
    expect(formatted("é\n", "hex")).toBe("c3 a9 0a");
  });
});

describe("indented JSON", () => {
  it("is laid out as JSON.stringify does it", () => {
    const value = { a: [1, {}, [], [null]], 'b\\"': "{ [ ], :\\", c: { d: true } };
    for (const gap of ["", "\t"]) expect(indentedJson(JSON.stringify(value, null, gap))).toBe(JSON.stringify(value, null, 2));
  });

  it("changes no number, key or escape", () => {
    const text = '{"2":9007199254740993,"1":1.10,"1":-0,"\\u0041":1e999}';
    expect(indentedJson(text)?.replace(/\s/g, "")).toBe(text);
  });

  it("is only for whole objects and arrays of a usual depth", () => {
    for (const text of ["12", '"a"', '{"a":1', "[1 2]", "[".repeat(9_999) + "]".repeat(9_999)]) expect(indentedJson(text)).toBeNull();
  });
});

describe("the address of a key", () => {
  it("comes back from a URL as it was", () => {
    for (const key of [null, "", "..", "a&key=b#%41+ 서", "\ufeffa", ...ANY_BYTES.map((hex) => ({ hex }))]) {
      const address = { database: 3, query: "a&[", isLiteral: true, type: "list", key };
      expect(addressOf(new URL(hashOf(address), "http://page/").hash)).toEqual(address);
    }
  });

  it("may be typed by hand, but its database is never guessed", () => {
    expect(["#keys", "#keys?key=5%+", "#keys?db=one&key=a"].map(addressOf)).toEqual([ALL_KEYS, { ...ALL_KEYS, key: "5%+" }, null]);
  });
});

it("an axis has round values up to the peak", () => {
  expect([0, 7, 40, 2_100].map(ticksUpTo)).toEqual([[0, 0.5, 1], [0, 2, 4, 6, 8], [0, 10, 20, 30, 40], [0, 1_000, 2_000, 3_000]]);
});
