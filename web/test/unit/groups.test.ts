import { describe, expect, it } from "vitest";
import type { Word } from "../../src/engine/words.ts";
import { rowsOf } from "../../src/model/overview/groups.ts";

const many = (prefix: string): string[] => Array.from({ length: 20 }, (_, at) => `${prefix}${String(19 - at)}`);

function shown(keys: readonly Word[], ...open: string[]): string[] {
  return rowsOf(keys.map((key) => ({ key })), new Set(open)).map((row) => {
    const name = "prefix" in row ? `${row.prefix} ${String(row.count)}` : JSON.stringify(row.found.key);
    return `${" ".repeat(row.depth)}${name}`;
  });
}

describe("found keys", () => {
  it("are sorted, with numbers by their value", () => {
    expect(shown(["b:10", "b:9", { hex: "61ff" }])).toEqual(['{"hex":"61ff"}', '"b:9"', '"b:10"']);
  });

  it("that are not text give their group its bytes, not the spelling of an address", () => {
    const keys = [...many("a:"), { hex: "ff3a31" }, { hex: "ff3a32" }].map((key) => ({ key }));
    expect(rowsOf(keys, new Set())).toMatchObject([{ word: { hex: "ff3a" } }, { word: "a:" }]);
  });

  it("are folded behind what all of them share, and unfold one level at a time", () => {
    const keys = [...many("app:cache:a:"), ...many("app:cache:b:"), "app:cache:", "app:jobs:mail", "app:zone"];
    const rest = ['"app:jobs:mail"', '"app:zone"'];
    expect(shown(keys)).toEqual(["app:cache: 41", ...rest]);
    expect(shown(keys, "app:cache:")).toEqual(["app:cache: 41", ' "app:cache:"', " app:cache:a: 20", " app:cache:b: 20", ...rest]);
    expect(shown(keys, "app:cache:", "app:cache:b:")).toHaveLength(26);
  });
});
