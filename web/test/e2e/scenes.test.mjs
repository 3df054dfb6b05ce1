/**
 * What each scene must show for its idea to be seen, and the controls that
 * change it, by keyboard and on a phone.
 */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { it } from "../../../wasm/npm/test/matrix.mjs";
import {
  HANG_MS,
  crowded,
  fixture,
  open,
  sceneOf,
  shows,
  tabOf,
  violations,
} from "./harness.mjs";

const stand = fixture();
const PHONE = { width: 360, height: 640 };

const says = (page, selector, hasText) =>
  page.locator(selector, { hasText }).first().waitFor();

async function assertTidy(page) {
  assert.deepEqual([...(await crowded(page)), ...(await violations(page))], []);
}

/** Opens a lesson on a phone, and skips to a phase of one of its steps. */
async function lessonAt(name, step, phase, options = {}) {
  const tab = await open(stand.browser, `${stand.site.page}#lesson=${name}`, {
    ...PHONE,
    ...options,
  });
  await skipTo(tab.page, step, phase);
  return tab;
}

function skipTo(page, step, phase) {
  const isThere = (wanted) => {
    const lesson = document.querySelector("[data-lesson]");
    return lesson?.matches(wanted) || lesson?.querySelector(".primary").click();
  };
  return page.waitForFunction(
    isThere,
    `[data-step="${step}"][data-phase=${phase}]`,
    { polling: 20 },
  );
}

describe("the playground", { timeout: HANG_MS }, () => {
  /**
   * In how many partitions a walk clockwise along the dial meets the owners.
   */
  async function walksThatFit(page) {
    await shows(
      page,
      () => window.kvorum.scene.picture?.owners[0]?.length === 3,
    );
    const { owners } = (await sceneOf(page)).picture;
    const walk = (from) =>
      [
        ...new Set(
          owners.map((_, step) => owners[(from + step) % owners.length][0]),
        ),
      ].slice(0, 3);
    return owners.filter((three, at) =>
      walk(at).every((node) => three.includes(node)),
    ).length;
  }

  it("begins on the clockwise ring, and the keyboard switches it to the table", async () => {
    const url = `${stand.site.page}?play&lang=en`;
    const { page, close } = await open(stand.browser, url, {
      ...PHONE,
      isNew: true,
    });
    assert.equal(await walksThatFit(page), 64);
    await page
      .getByRole("radio", { name: "clockwise ring", checked: true })
      .press("ArrowDown");
    await says(
      page,
      "[data-placement=table]",
      "A table deals the partitions out",
    );
    assert((await walksThatFit(page)) < 64);
    await assertTidy(page);
    await page.keyboard.press("ArrowUp");
    await page.locator("[data-placement=ring]").waitFor();
    assert.equal(await walksThatFit(page), 64);
    await close();
  });
});

describe("the questions on CAP", { timeout: HANG_MS }, () => {
  it("are asked over a picture of the cut, also after going back to them", async () => {
    const { page, close } = await lessonAt("cap", 0, "asked");
    for (const step of [0, 1]) {
      await skipTo(page, step, "asked");
      await says(page, "[data-cut]", "network cut");
      await assertTidy(page);
      await skipTo(page, step, "answered");
      await page.locator("[data-act=again]").click();
      await says(page, "[data-phase=asked] [data-cut]", "network cut");
    }
    await skipTo(page, 2, "answered");
    assert.equal(await page.locator("[data-cut]").count(), 0);
    await close();
  });
});

describe("a Merkle tree", { timeout: HANG_MS }, () => {
  it("has one way down from the root to the leaf that differs, and none after the repair", async () => {
    const { page, close } = await lessonAt("repair", 1, "answered", {
      language: "ko",
    });
    const { branch, leaves } = (await sceneOf(page)).nodePicture.tree;
    const way = page.locator("[data-tree] .differs text");
    const leaf = leaves.indexOf("differs");
    const names = (await way.allTextContents()).map((text) => text.trim());
    assert.deepEqual(names, ["≠", `${branch + 1} ≠`, `${leaf + 1} ≠`]);
    await assertTidy(page);
    await skipTo(page, 2, "answered");
    assert.equal(await way.count(), 0);
    await close();
  });
});

describe("virtual nodes", { timeout: HANG_MS }, () => {
  it("have the colour of their node, a slider that keeps the focus, and a key that walks", async () => {
    const { page, close } = await lessonAt("clockwise", 2, "answered");
    const colours = await page
      .locator("[data-token]")
      .evaluateAll((dots) =>
        dots.map((dot) => [dot.dataset.token, getComputedStyle(dot).fill]),
      );
    assert.equal(new Set(colours.map(String)).size, 7);
    assert.equal(new Set(colours.map(([, colour]) => colour)).size, 7);

    await page
      .getByRole("slider", { name: "Virtual nodes per node" })
      .press("Home");
    await says(page, ".came-out", "More virtual nodes even that out");
    assert.equal(await page.locator("[data-token]").count(), 7);
    await assertTidy(page);
    await page.keyboard.press("End");
    await says(page, ".came-out", "An even share would be 14%");
    assert((await page.locator("[data-token]").count()) > 700);

    await page.getByRole("button", { name: "next key" }).press("Enter");
    await shows(page, () => window.kvorum.scene.keyPicture?.key === "cart:11");
    const { picture, keyPicture } = await sceneOf(page);
    const owners = picture.owners[keyPicture.partition].map(
      (node) => "abcdefg"[node],
    );
    assert.deepEqual(
      await page
        .locator("[data-figure=walk] .disc:not(.skipped)")
        .allInnerTexts(),
      owners,
    );
    await assertTidy(page);
    await close();
  });
});

describe("the figure on quorums", { timeout: HANG_MS }, () => {
  it("lets the keyboard set N, W and R in the essay, and shows what the reader then receives", async () => {
    const { page, close } = await tabOf(stand.browser, PHONE);
    await page.goto(new URL("essay.html", stand.site.page).href);
    const figure = page.locator("[data-lesson-figure=consistency]");
    await figure.evaluate((element) => element.scrollIntoView());
    await says(figure, "[data-rule]", "R 2 + W 2 > N 3");
    await figure.getByRole("slider", { name: "owners N" }).press("End");
    await says(
      figure,
      "[data-figure=overlap]",
      /“old”\s*R 2 \+ W 2 ≤ N 5: a read can miss/,
    );
    assert.equal(await figure.locator("th.both").count(), 0);
    for (const key of ["Tab", "ArrowRight", "Tab", "ArrowRight"])
      await page.keyboard.press(key);
    await says(figure, "[data-figure=overlap]", /“new”\s*R 3 \+ W 3 > N 5/);
    assert.match(await figure.locator("th.both").innerText(), /^c\s+“new”$/);
    await assertTidy(page);
    await close();
  });
});
