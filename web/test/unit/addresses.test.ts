import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { type Addresses, withAddresses } from "../../addresses.ts";

const repository = "https://example.org/some/kvorum";

describe.each(["essay.html", "essay-ko.html"])(
  "the links of %s to the source and the manual",
  (file) => {
    const html = readFileSync(
      new URL(`../../${file}`, import.meta.url),
      "utf8",
    );
    const linksOf = (text: string): string[] =>
      [...text.matchAll(/<a [^>]*>/g)].map(([tag]) => tag);
    const added = (addresses: Addresses): string[] => [
      ...new Set(
        linksOf(withAddresses(html, addresses)).filter(
          (tag) => !html.includes(tag),
        ),
      ),
    ];

    it("lead to where the build is told that they are", () => {
      const source = `<a href="${repository}">`;
      expect(added({ repository })).toEqual([
        source,
        `<a href="${repository}/blob/HEAD/docs/SUMMARY.md">`,
      ]);
      expect(added({ repository, manual: "./manual/" })).toEqual([
        source,
        '<a href="./manual/">',
      ]);
      expect(added({ manual: './a"b&c' })).toEqual([
        '<a href="./a&quot;b&amp;c">',
      ]);
    });

    it("are plain words where it is told nothing", () => {
      const words = (text: string): string => text.replace(/<[^>]*>/g, "");
      const built = withAddresses(html, {});
      expect(linksOf(built).filter((tag) => !tag.includes("href="))).toEqual(
        [],
      );
      expect(words(built)).toBe(words(html));
    });

    it("are refused if they are no addresses", () => {
      expect(() => withAddresses(html, { repository: "/some/folder" })).toThrow(
        /KVORUM_REPOSITORY/,
      );
      expect(() => withAddresses(html, { manual: "manual" })).toThrow(
        /KVORUM_MANUAL/,
      );
    });
  },
);
