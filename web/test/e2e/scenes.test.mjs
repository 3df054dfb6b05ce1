/** What each scene must show for its idea to be seen, and the controls that change it, by keyboard and on a phone. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { it } from "../../../wasm/npm/test/matrix.mjs";
import { HANG_MS, crowded, fixture, open, sceneOf, shows, violations } from "./harness.mjs";

const stand = fixture();
const PHONE = { width: 360, height: 640 };

const says = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();

async function assertTidy(page) {
  assert.deepEqual([...(await crowded(page)), ...(await violations(page))], []);
}

describe("the playground", { timeout: HANG_MS }, () => {
  /** In how many partitions a walk clockwise along the dial meets the owners. */
  async function walksThatFit(page) {
    await shows(page, () => window.kvorum.scene.picture?.owners[0]?.length === 3);
    const { owners } = (await sceneOf(page)).picture;
    const walk = (from) =>
      [...new Set(owners.map((_, step) => owners[(from + step) % owners.length][0]))].slice(0, 3);
    return owners.filter((three, at) => walk(at).every((node) => three.includes(node))).length;
  }

  it("begins on the clockwise ring, and the keyboard switches it to the table", async () => {
    const url = `${stand.site.page}?play&lang=en`;
    const { page, close } = await open(stand.browser, url, { ...PHONE, isNew: true });
    assert.equal(await walksThatFit(page), 64);
    await page.getByRole("radio", { name: "clockwise ring", checked: true }).press("ArrowDown");
    await says(page, "[data-placement=table]", "A table deals the partitions out");
    assert((await walksThatFit(page)) < 64);
    await assertTidy(page);
    await page.keyboard.press("ArrowUp");
    await page.locator("[data-placement=ring]").waitFor();
    assert.equal(await walksThatFit(page), 64);
    await close();
  });
});
