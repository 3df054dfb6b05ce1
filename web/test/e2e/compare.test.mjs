/** Two clusters side by side in a real browser. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { matrix } from "../../../wasm/npm/test/matrix.mjs";
import { HANG_MS, act, crowded, fixture, open, sceneOf, shows, violations } from "./harness.mjs";

const stand = fixture();

describe("two clusters side by side", { timeout: HANG_MS }, () => {
  const LOOKS = { short: [["en", "light", 1440, 900]], long: [["ko", "dark", 1280, 720], ["en", "dark", 960, 700]] };
  matrix(LOOKS, ([language, , width]) => `differ in one thing, and one hand does all to both: ${language}, ${width} wide`, async ([language, theme, width, height]) => {
    const { page, close } = await open(stand.browser, stand.site.page, { language, theme, width, height });
    await page.locator("[data-compare]").click();
    await shows(page, () => window.kvorum.scene.twin?.scene.picture?.nodes.length === 5);
    const sides = page.locator(".side");
    await sides.nth(1).locator("select").first().selectOption("3");
    await shows(page, () => window.kvorum.scene.twin.scene.picture.keyspace.w === 3);
    assert.equal((await sceneOf(page)).picture.keyspace.w, 2);
    await page.locator(".composer .primary").click();
    await sides.nth(0).getByText("2/2").waitFor();
    await sides.nth(1).getByText("3/3").waitFor();
    await act(page, "selectNode", 1);
    await page.locator("[data-fault=crash]").click();
    await shows(page, () => [window.kvorum.scene, window.kvorum.scene.twin.scene].every(({ picture }) => picture.nodes[1].isRunning === false));
    assert.deepEqual(await violations(page), []);
    assert.deepEqual(await crowded(page), []);
    await page.keyboard.press("Escape");
    await shows(page, () => window.kvorum.scene.twin === null);
    await close();
  });
});
