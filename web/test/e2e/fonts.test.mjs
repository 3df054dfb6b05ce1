/** The page stands in any font: its own, a wider one, the system's, and one that comes late. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { describe } from "node:test";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { HANG_MS, WIDE_FONT, act, crowded, fixture, open, pass, passUntil, resize, sceneOf, send, shows } from "./harness.mjs";

const stand = fixture();
const KEY = "city:KR:Seoul";
const SIZES = [[1440, 900], [1280, 720], [1024, 768], [900, 560], [390, 844], [360, 640]];

/** No words lie on others, however large the window is. */
async function isClear(page, when) {
  for (const [width, height] of SIZES) {
    await resize(page, width, height);
    assert.deepEqual(await crowded(page), [], `${when}, ${width} × ${height}`);
  }
  await resize(page, 1440, 900);
}

/** Every kind of words that the page has: beside nodes, a walk, a cut, siblings, a request with a hint. */
async function moments(page) {
  await act(page, "pause");
  await isClear(page, "at the beginning");
  await passUntil(page, (now) => now.picture.nodes.every((node) => node.isRunning && node.state === "up"), { sliceUs: 200_000, what: "all nodes are up" });
  await send(page, { verb: "put", key: KEY, value: "9386034", through: 0 });
  await shows(page, (key) => window.kvorum.scene.keyPicture?.key === key, KEY);
  const { picture, keyPicture } = await sceneOf(page);
  const [first, second, third] = picture.owners[keyPicture.partition];
  const [one, other] = [0, 1, 2, 3, 4].filter((node) => ![first, second, third].includes(node));
  await act(page, "selectNode", first);
  await isClear(page, "when a key is stored");
  await act(page, "crashOrRevive", second);
  await act(page, "cutHalves", [first, one], [third, second, other]);
  await passUntil(page, (now) => now.picture.nodes.every((node) => node.state === "down"), { sliceUs: 100_000, what: "each side takes the other for Down" });
  await send(page, { verb: "put", key: KEY, value: "9386034", through: first });
  await send(page, { verb: "put", key: KEY, value: "9411260", through: third });
  await isClear(page, "in a cut");
  await act(page, "healAll");
  await passUntil(page, (now) => now.keyPicture.siblings.length === 2 && now.picture.nodes.every((node, place) => (node.state === "down") === (place === second)), { sliceUs: 200_000, what: "both values meet" });
  await act(page, "slow", third, 40);
  await isClear(page, "with siblings");
  await send(page, { verb: "put", key: KEY, value: "9411260", through: one });
  await pass(page, 300_000);
  await act(page, "setView", "request");
  await page.locator(".figure text").first().waitFor();
  await isClear(page, "in a request");
}

describe("no words lie on others", { timeout: HANG_MS }, () => {
  const FONTS = { short: [["own", "en"]], long: [["wide", "en"], ["wide", "ko"], ["none", "en"]] };
  matrix(FONTS, ([font, language]) => `font: ${font}, language: ${language}`, async ([font, language]) => {
    const { page, close } = await open(stand.browser, stand.site.page, { font, language, allow: font === "none" ? /ERR_FAILED/ : undefined });
    const status = await page.evaluate(() => [...document.fonts].map(({ family, status }) => `${family}: ${status}`));
    assert.deepEqual(status, [`Inter: ${font === "none" ? "error" : "loaded"}`]);
    await moments(page);
    await close();
  });

  it("once a wider font has come", async () => {
    const { page, close } = await open(stand.browser, stand.site.page);
    await act(page, "pause");
    await send(page, { verb: "put", key: KEY, value: "9386034", through: 0 });
    await act(page, "selectNode", 1);
    const name = page.locator("[data-key-name]");
    await name.waitFor();
    const before = await name.evaluate((text) => text.getComputedTextLength());
    await page.evaluate(async (bytes) => {
      const font = new FontFace("Inter", Uint8Array.fromBase64(bytes), { weight: "100 900" });
      document.fonts.add(await font.load());
    }, await readFile(WIDE_FONT, "base64"));
    await shows(page, (before) => document.querySelector("[data-key-name]")?.getComputedTextLength() > before * 1.1, before);
    await isClear(page, "then");
    await close();
  });
});
