/** What is built: relative, without inline scripts, and small. */
import assert from "node:assert/strict";
import { readFile, readdir } from "node:fs/promises";
import { join } from "node:path";
import { describe } from "node:test";
import { gzipSync } from "node:zlib";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { DIST } from "./harness.mjs";

/** Of the optimized build, which only the long run has. */
const OPTIMIZED = { firstJsBytesMax: 98_000 };
const FONT_BYTES_MAX = 50_000;

describe("the built page", () => {
  it("refers to its files by relative paths, and has no inline script", async () => {
    const html = await readFile(join(DIST, "index.html"), "utf8");
    const references = [...html.matchAll(/(?:src|href)="([^"]*)"/g)].map(([, path]) => path);
    assert(references.length >= 2);
    for (const path of references) assert.match(path, /^\.\//);
    for (const [, attributes, body] of html.matchAll(/<script([^>]*)>([^<]*)<\/script>/g)) {
      assert.match(attributes, /src=/);
      assert.equal(body.trim(), "");
    }
  });

  matrix({ long: [OPTIMIZED] }, () => "has one module, and a first script that is small as gzip sends it", async ({ firstJsBytesMax }) => {
    const html = await readFile(join(DIST, "index.html"), "utf8");
    const scripts = [...html.matchAll(/(?:src|href)="(\.\/[^"]*\.js)"/g)].map(([, path]) => path);
    const size = async (path) => gzipSync(await readFile(join(DIST, path))).length;
    const first = (await Promise.all(scripts.map(size))).reduce((sum, bytes) => sum + bytes, 0);
    const modules = (await readdir(DIST, { recursive: true })).filter((path) => path.endsWith(".wasm"));
    assert.equal(modules.length, 1);
    console.log(`first JS ${first} bytes, gzip`);
    assert(first <= firstJsBytesMax, `first JS ${first}`);
  });

  it("names a preview image of 1200 x 630 on each page that is linked to", async () => {
    for (const file of ["index.html", "essay.html", "essay-ko.html"]) {
      assert.match(await readFile(join(DIST, file), "utf8"), /"og:image" content="[^"]*\/assets\/preview\.png"[^]*summary_large_image/);
    }
    const png = await readFile(join(DIST, "assets/preview.png"));
    assert.deepEqual([png.readUInt32BE(16), png.readUInt32BE(20)], [1200, 630]);
  });

  it("has one small font, and its licence with it", async () => {
    const files = await readdir(DIST, { recursive: true });
    const fonts = files.filter((path) => /\.(woff2?|ttf|otf)$/.test(path));
    assert.equal(fonts.length, 1);
    const { length } = await readFile(join(DIST, fonts[0]));
    assert(length <= FONT_BYTES_MAX, `font ${length}`);
    assert.match(await readFile(join(DIST, "assets/inter-LICENSE.txt"), "utf8"), /SIL OPEN FONT LICENSE/);
  });
});
