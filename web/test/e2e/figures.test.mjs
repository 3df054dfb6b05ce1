/** The first screen and every kind of figure, poked with the mouse and with the keyboard. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { HANG_MS, act, crowded, fixture, open, tabOf, violations } from "./harness.mjs";

const stand = fixture();
const essay = () => new URL("essay.html", stand.site.page).href;
const button = (within, name) => within.getByRole("button", { name, exact: true });
const says = (within, selector, hasText) => within.locator(selector, { hasText }).first().waitFor();

describe("the first screen", { timeout: HANG_MS }, () => {
  const SIZES = { short: [[1280, 800], [390, 844]], long: [[320, 640], [1366, 650], [768, 1024]] };
  matrix(SIZES, (size) => `has a still and then the cluster in its place, where a click kills a node: ${size}`, async ([width, height]) => {
    const { page, close } = await tabOf(stand.browser, { width, height });
    const held = new Promise((resolve) => void page.route("**/*.wasm", resolve, { times: 1 }));
    await page.goto(essay());
    await page.evaluate(() => document.fonts.ready);
    const top = page.locator(".first-screen");
    await says(top, ".still > svg:visible", "has a copy");
    const before = [await top.boundingBox(), await top.locator(".still").boundingBox()];
    await (await held).continue();
    assert.deepEqual([await top.locator("[data-ring]").boundingBox(), await top.boundingBox()].reverse(), before);
    assert.equal(await top.locator(".still").isVisible(), false);
    assert(before[0].y + before[0].height <= height, JSON.stringify(before));

    await button(top, "Kill node b").click();
    await says(top, "[data-status]", /Node b is dead\. Writes go on.*keeps the copy for b/);
    assert.match(await top.locator("[data-write]").first().innerText(), /for b\s+stored/);
    assert.deepEqual([...(await crowded(page)), ...(await violations(page))], []);
    await button(top, "Cut the link between a and e").press("Enter");
    await says(top, "[data-status]", "Node b is dead. 1 link is cut.");
    await close();
  });

  it("writes by itself, fails when the keyboard has killed too many, and rests when paused or out of view", async () => {
    const { page, close } = await tabOf(stand.browser, { width: 390, height: 844, motion: "no-preference" });
    await page.goto(essay());
    const top = page.locator(".first-screen");
    await top.locator("[data-write]:not([data-write='1'], [data-write='2'], [data-write='3'])").first().waitFor();
    await page.evaluate(() => scrollTo(0, document.body.scrollHeight));
    await top.locator("[data-playing=false]").waitFor();
    await button(top, "Kill node a").focus();
    await top.locator("[data-playing=true]").waitFor();
    for (const key of ["Enter", "ArrowRight", "Space", "ArrowRight", "x", "ArrowRight", "Enter"]) await page.keyboard.press(key);
    await says(top, "[data-status]", "Nodes a, b, c and d are dead. The last write failed");
    await button(top, "Pause").click();
    await top.locator("[data-playing=false]").waitFor();
    await button(top, "Once more").click();
    await top.locator("[data-write]:first-child[data-outcome=done]").waitFor();
    await close();
  });
});

describe("a figure", { timeout: HANG_MS }, () => {
  /** Its kind, its lesson and step, the node to kill, and what the lesson shows then. */
  const KINDS = [
    ["engine", "server", 0, "a", /lost with the process/],
    ["machine", "memory", 1, "a", /lost with the process[^]*4\d carts/],
    ["tokens", "clockwise", 1, "b", /You have changed the cluster/],
    ["partitions", "clockwise", 3, "b", /b owner declared down/],
    ["moved", "ring", 0, "c", /You have changed the cluster/],
    ["circle", "copies", 0, "c", /c owner declared down/],
    ["nodes", "quorum", 0, "c", /c owner declared down/],
    ["probes", "failure", 0, "e", /reports e/],
    ["gossip", "gossip", 0, "k", /18 \/ 18/],
    ["queue", "queue", 0, "b", /b owner declared down/],
    ["tables", "bloom", 0, "a", /lost with the process[^]*SSTable/],
  ];

  /** Skips through the open lesson to the result of a step. */
  const resultOf = (page, name, step) =>
    page.waitForFunction(([name, step]) => {
      const lesson = document.querySelector(`[data-lesson=${name}]`);
      return lesson?.matches(`[data-step="${step}"][data-phase=answered]`) || lesson?.querySelector(".primary").click();
    }, [name, step], { polling: 20 });

  it("of each kind lets a click kill a node and a key start it, and takes its closing sentence back", async () => {
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=server`, { width: 390, height: 844 });
    for (const [kind, name, step, node, consequence] of KINDS) {
      await act(page, "lesson", { kind: "open", name });
      await resultOf(page, name, step);
      await page.locator(`[data-figure=${kind}]`).waitFor();
      const closing = await page.locator(".came-out").innerText();
      const [kill, start] = ["Kill node", "Start node"].map((verb) => button(page, `${verb} ${node}`));
      await kill.click();
      await says(page, "[data-phase=poked]", consequence);
      assert.notEqual(await page.locator(".came-out").innerText(), closing);
      await start.press("Enter");
      await kill.waitFor();
    }
    await close();
  });

  it("cuts and heals links, answers the reader's requests, and is reset by Once more", async () => {
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=strong`, { width: 1280, height: 800 });
    await page.locator("[data-phase=asked]").waitFor();
    const question = await page.evaluate(() => window.kvorum.reproduction());
    await act(page, "setSlowMotion", false);
    await page.locator('[data-link="0 1"]').click();
    await button(page, "Heal the link between a and b").press("Enter");
    await button(page, "Cut the link between a and b").waitFor();
    await button(page, "put").click();
    await says(page, ".came-out", /“tea” via a\s*stored/);
    await button(page, "Kill node a").press("c");
    await button(page, "get").click();
    await says(page, ".came-out", /get via a\s*refused/);
    assert.deepEqual(await violations(page), []);
    await page.setViewportSize({ width: 375, height: 700 });
    await page.waitForFunction(() => document.querySelector(".came-out").getBoundingClientRect().top < innerHeight);
    await button(page, "Once more").click();
    await page.locator("[data-phase=asked]").waitFor();
    assert.deepEqual(await page.evaluate(() => window.kvorum.reproduction()), question);
    await close();
  });
});
