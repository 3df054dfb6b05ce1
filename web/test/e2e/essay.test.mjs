/** The essay with and without a script, its figures, and a lesson that another page embeds. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { HANG_MS, crowded, fixture, tabOf, violations } from "./harness.mjs";

const RELEASED_ANCHORS = ["one-server", "cap", "partitions", "replication", "quorums", "versions", "failure-detection", "hints", "anti-entropy", "write-path", "read-path", "next"];

const stand = fixture();
const address = (file) => new URL(file, stand.site.page).href;

describe("the essay", { timeout: HANG_MS }, () => {
  it("is the front page for a reader without JavaScript, with the same sections in both languages", async () => {
    const context = await stand.browser.newContext({ javaScriptEnabled: false });
    const page = await context.newPage();
    await page.goto(stand.site.page, { waitUntil: "commit", timeout: HANG_MS });
    await page.waitForURL(address("essay.html"), { timeout: HANG_MS });
    const read = () => page.locator("main > section").evaluateAll((all) => all.map((one) => [one.id, one.querySelector("figure")?.dataset.lessonFigure, one.querySelectorAll("p").length]));
    assert.match(await page.locator("main").innerText(), /^How a distributed key-value store works[^]*server’s own code[^]*R \+ W > N[^]*Try to break it[^]*cargo install/);
    assert.equal(await page.locator(".still > svg:visible").count(), 1);
    const sections = await read();
    const linked = await page.locator("main a[href^='#']").evaluateAll((all) => all.map(({ hash }) => hash.slice(1)));
    assert.deepEqual([...RELEASED_ANCHORS, ...linked, "queue"].filter((anchor) => !sections.some(([id]) => id === anchor)), []);
    await page.goto(address("essay-ko.html"), { timeout: HANG_MS });
    assert.deepEqual(await read(), sections);
    await context.close();
  });

  it("greets a first visit, shows a figure's result when it comes into view, and leads to its lesson", async () => {
    const { page, close } = await tabOf(stand.browser, { isNew: true, width: 360, height: 640 });
    await page.goto(stand.site.page, { waitUntil: "commit" });
    await page.waitForURL(address("essay.html"));
    assert.equal(await page.locator("section.lesson").count(), 0);
    const figure = page.locator("[data-lesson-figure=server]");
    await figure.evaluate((element) => element.scrollIntoView());
    await figure.locator("[data-phase=answered]", { hasText: "synced" }).waitFor();
    assert.equal(await page.locator("[data-lesson-figure=bloom] section").count(), 0);
    assert.deepEqual(await violations(page), []);
    assert.deepEqual(await page.evaluate(() => [location.hash, localStorage.getItem("kvorum.lesson")]), ["", null]);
    await figure.getByRole("link", { name: "Open the full lesson" }).click();
    await page.getByRole("heading", { name: "One server: commit log and memtable" }).waitFor();
    await close();
  });

  const LOOKS = { long: [["essay-ko.html", "dark", 360, 640], ["essay.html", "light", 1366, 650]] };
  matrix(LOOKS, ([file, , width]) => `has figures that all load, with no label on another: ${file}, ${width} wide`, async ([file, colorScheme, width, height]) => {
    const { page, close } = await tabOf(stand.browser, { width, height, context: { colorScheme } });
    await page.goto(address(file));
    for (const figure of await page.locator("figure").all()) {
      await figure.evaluate((element) => element.scrollIntoView());
      await figure.locator("[data-phase=answered]").waitFor();
    }
    assert.deepEqual(await crowded(page), []);
    assert.deepEqual(await violations(page), []);
    await page.locator("header a").nth(1).click();
    await page.waitForFunction(() => window.kvorum?.scene.picture?.nodes.length === 5 && window.kvorum.scene.lesson === null);
    await page.locator(`html[lang=${file.includes("-ko") ? "ko" : "en"}]`).waitFor();
    await close();
  });
});

describe("an embedded lesson", { timeout: HANG_MS }, () => {
  it("runs in a frame of another page, links to its lesson, and names a lesson that does not exist", async () => {
    const { page, close } = await tabOf(stand.browser, { isNew: true });
    const frameOf = (lesson) => `<iframe title="${lesson}" width="720" height="420" src="${stand.site.page}?embed&lang=ko#lesson=${lesson}"></iframe>`;
    await page.setContent(frameOf("server"));
    const frame = page.frameLocator("iframe");
    await frame.getByRole("button", { name: "노드 a 죽이기" }).waitFor();
    await frame.locator("[data-phase=answered] [data-figure=engine]").waitFor();
    assert.equal(await frame.locator("header").count(), 0);
    assert.equal(await frame.getByRole("link").getAttribute("href"), "./?lang=ko#lesson=server");
    await page.setContent(frameOf("none"));
    await frame.getByRole("alert").filter({ hasText: "server, memory, clockwise" }).waitFor();
    await close();
  });
});
