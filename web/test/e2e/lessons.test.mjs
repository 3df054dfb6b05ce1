/** The lessons in a real browser: played in both languages, left and gone back to, opened by their address, on a phone. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { HANG_MS, act, crowded, fixture, open, sceneOf, shows, violations, withOnPost } from "./harness.mjs";

const stand = fixture();

const phase = (page, phase, step) =>
  shows(page, ([phase, step]) => window.kvorum.scene.lesson?.phase === phase && (step === undefined || window.kvorum.scene.lesson.step === step), [phase, step]);

/** Faster than anybody reads: what is tried here is what comes out. */
async function hurry(page) {
  await act(page, "setSlowMotion", false);
  await act(page, "setSpeed", 100);
}

/** The hash tree is in sight. If it differs, one branch and one leaf are marked. */
async function checkTree(page, differs) {
  const tree = page.locator(`[data-tree=${differs ? "differs" : "same"}]`);
  await tree.locator("[data-level]").first().waitFor();
  assert.deepEqual(await tree.locator(".differs[data-level]").evaluateAll((all) => all.map((one) => one.dataset.level)), differs ? ["branches", "leaves"] : []);
  const isInSight = await tree.locator("svg").evaluate((svg) => {
    const { x, y, width, height } = svg.getBoundingClientRect();
    return svg.contains(document.elementFromPoint(x + width / 2, y + height / 2));
  });
  assert(isInSight);
  if (differs) assert.deepEqual(await violations(page), []);
}

/** Plays the open lesson to its end with the controls that a reader has. */
async function play(page, name, predictsLast) {
  const { steps } = (await sceneOf(page)).lesson;
  for (let step = 0; step < steps; step++) {
    await phase(page, "asked", step);
    const panel = page.locator("[data-lesson]");
    const choices = panel.getByRole("radio");
    const count = await choices.count();
    const choice = predictsLast ? count - 1 : 0;
    if (count > 0) await choices.nth(choice).check();
    await panel.locator("[data-act=run]").click();
    await phase(page, "answered", step);
    const { result, prediction } = (await sceneOf(page)).lesson;
    assert.equal(prediction, count > 0 ? choice : null, name);
    await panel.locator("[data-act=next]").waitFor();
    // What comes next is in sight without scrolling, on a phone too.
    await shows(page, () => {
      const button = document.querySelector("[data-act=next]");
      const { x, y, width, height } = button.getBoundingClientRect();
      return document.elementFromPoint(x + width / 2, y + height / 2) === button;
    });
    // What is said has no holes left, and says whether the prediction came true.
    const text = await panel.innerText();
    assert.doesNotMatch(text, /\{\w+\}/, name);
    if (prediction !== null) assert.match(text, prediction === result.truth ? /You were right|맞았어요/ : /You said|예상:/, name);
    if (name === "repair" && step > 0) await checkTree(page, step === 1);
    if (name === "promise" && step === 0) {
      await page.getByText(/^(A write was lost|쓰기 유실)$/).first().waitFor();
      assert.equal(await page.getByText("on its way", { exact: true }).count(), 0);
    }
    if (step + 1 < steps) await panel.locator("[data-act=next]").click();
  }
}

describe("lessons", { timeout: HANG_MS }, () => {
  // From a lesson to the last one. That each of them comes out as it says is a unit test too.
  const COURSES = { short: [["en", 1440, 900, "promise", 1]], long: [["en", 1440, 900, "server", 13], ["ko", 390, 844, "server", 13]] };
  matrix(COURSES, ([language, width, , first]) => `are played from "${first}" to their end in ${language}, ${width} wide`, async ([language, width, height, first, count]) => {
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=${first}`, { language, width, height });
    await hurry(page);
    for (;;) {
      const { name } = (await sceneOf(page)).lesson;
      // The first choice in one language, the last in the other: right and wrong answers.
      await play(page, name, language === "en");
      if (name === "promise") break;
      await page.locator("[data-act=next]").click();
      await shows(page, (name) => window.kvorum.scene.lesson?.name !== name, name);
    }
    assert.equal((await sceneOf(page)).lessonsDone.length, count);
    await close();
  });
});

describe("the first visit", { timeout: HANG_MS }, () => {
  it("opens lesson 1, and who closes it never sees it again unasked", async () => {
    const { page, close } = await open(stand.browser, stand.site.page, { isNew: true });
    await phase(page, "asked", 0);
    assert.equal((await sceneOf(page)).lesson.name, "server");
    await page.keyboard.press("Escape");
    await shows(page, () => window.kvorum.scene.lesson === null && window.kvorum.scene.picture?.nodes.length === 5);
    await page.goto(stand.site.page);
    await shows(page, () => window.kvorum !== undefined && !window.kvorum.scene.isLoading);
    assert.equal((await sceneOf(page)).lesson, null);
    await close();
  });
});

describe("an open lesson", { timeout: HANG_MS }, () => {
  const LOOKS = { short: [["en", "light", 1440, 900]], long: [["ko", "dark", 1440, 900], ["ko", "light", 1280, 720], ["en", "dark", 390, 844]] };
  matrix(LOOKS, ([language, theme, width]) => `can be read by everybody: ${language}, ${theme}, ${width} wide`, async ([language, theme, width, height]) => {
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=quorum`, { language, theme, width, height });
    await hurry(page);
    await phase(page, "asked", 0);
    await page.locator("[data-act=run]").waitFor();
    assert.deepEqual(await violations(page), [], "asked");
    assert.deepEqual(await crowded(page), [], "asked");
    await page.locator("[data-act=run]").click();
    await phase(page, "answered", 0);
    await page.locator("[data-act=next]").waitFor();
    assert.deepEqual(await violations(page), [], "answered");
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), true, "scrolls sideways");
    assert((await page.locator("[data-fault], #tab-members").count()) > 0, "faults are beside the ring or under a tab");
    await close();
  });

  it("keeps what it asks to try, and the way on, in sight in a low window", async () => {
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=copies`, { width: 1280, height: 720 });
    await hurry(page);
    for (const [shown, step, act] of [["asked", 0, "run"], ["answered", 0, "next"], ["asked", 1, "run"]]) {
      await phase(page, shown, step);
      await page.locator(`[data-act=${act}]`).click();
    }
    await phase(page, "answered", 1);
    await page.locator("button.node").nth(3).click();
    await page.locator("[data-fault=crash]").click();
    await phase(page, "playing", 1);
    await page.getByText("Then choose get and press Send.").waitFor();
    assert.deepEqual(await violations(page), []);
    const { nowUs } = await sceneOf(page);
    await shows(page, (us) => window.kvorum.scene.nowUs > us + 5_000_000, nowUs);
    await act(page, "setDraft", { verb: "get" });
    await page.getByRole("button", { name: "Send" }).click();
    await page.getByText("Nodes that stand in cannot know that a key is absent.").waitFor();
    await page.getByRole("button", { name: "Next lesson" }).click();
    await phase(page, "asked", 0);
    await close();
  });

  it("is left to play, and goes back to its question and a step back", async () => {
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=copies`);
    await hurry(page);
    await phase(page, "asked", 0);
    await page.locator("[data-act=run]").click();
    await phase(page, "answered", 0);
    await page.locator("[data-act=next]").click();
    await phase(page, "asked", 1);
    const question = await page.evaluate(() => window.kvorum.reproduction());
    await page.getByRole("button", { name: "Send" }).click();
    await phase(page, "playing", 1);
    await page.getByText("You are on your own now.").waitFor();
    await page.getByRole("button", { name: "Back to the question" }).click();
    await phase(page, "asked", 1);
    assert.deepEqual(await page.evaluate(() => window.kvorum.reproduction()), question);
    await page.locator("[data-act=back]").click();
    await phase(page, "asked", 0);
    await close();
  });
});

describe("slow motion", { timeout: HANG_MS }, () => {
  it("lets messages of a request be seen, and time goes on as before when it is answered", async () => {
    const { page, close } = await open(stand.browser, stand.site.page, { motion: "no-preference", before: withOnPost });
    // A write and its acknowledgement are each under way for as long as one needs to look. What is counted is the worker's
    // frames: on a slow machine they come later, but none covers more than a tenth of a second.
    await page.evaluate(() => {
      const { scene } = window.kvorum;
      window.moments = { request: new Set(), ack: new Set() };
      window.onPost = () => {
        if (scene.requests[0]?.outcome === "done") return;
        for (const { request, glyph } of scene.flights) if (request !== null) window.moments[glyph]?.add(scene.nowUs);
      };
    });
    await page.getByRole("button", { name: "Send" }).click();
    await shows(page, () => window.kvorum.scene.requests[0]?.outcome === "done");
    const seen = await page.evaluate(() => ({ request: window.moments.request.size, ack: window.moments.ack.size }));
    assert(seen.request >= 5 && seen.ack >= 5, JSON.stringify(seen));
    const { nowUs } = await sceneOf(page);
    await shows(page, (us) => window.kvorum.scene.nowUs > us + 100_000, nowUs);
    await close();
  });
});

describe("a read that misses the last write", { timeout: HANG_MS }, () => {
  it("is shown as such: what the client received, and what is newest", async () => {
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=consistency`);
    await hurry(page);
    await phase(page, "asked", 0);
    await page.locator("[data-act=run]").click();
    await phase(page, "answered", 0);
    const { requests } = await sceneOf(page);
    const old = requests.find((request) => request.received?.isOld);
    assert.deepEqual([old?.received.values, old?.received.newest], [["old"], ["new"]]);
    await act(page, "follow", old.number);
    assert.match(await page.locator("[data-received=old]").innerText(), /received: old\s+Old: the cluster already had: new/);
    // The figure shows the lesson's R 1 and W 1, until they are changed there.
    assert.match(await page.locator("[data-meaning]").innerText(), /may miss/);
    await page.getByRole("group", { name: "Quorum of the keyspace" }).getByLabel("Acks that a write waits for, W").selectOption("3");
    await page.locator("[data-meaning]", { hasText: "A read sees" }).waitFor();
    await close();
  });
});
