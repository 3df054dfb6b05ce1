/** The lessons in a real browser: played in both languages and three windows, left and gone back to, opened by their address, on a phone. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { essayTexts, unexplained } from "../terms.mjs";
import { HANG_MS, act, crowded, fixture, open, resize, sceneOf, shows, violations, withOnPost } from "./harness.mjs";

const stand = fixture();

const phase = (page, phase, step) =>
  shows(page, ([phase, step]) => window.kvorum.scene.lesson?.phase === phase && (step === undefined || window.kvorum.scene.lesson.step === step), [phase, step]);

/** Faster than anybody reads: what is tried here is what comes out. */
async function hurry(page) {
  await act(page, "setSlowMotion", false);
  await act(page, "setSpeed", 100);
}

/** What the last picture of a step must say, in English: the subject of its closing sentence. */
const LAST_PICTURES = {
  server: [/Memtable.*cart:42 = “milk”.*Commit log.*put cart:42 “milk” synced.*stored/, /replayed from the log.*refused.*“milk”/],
  memory: [/9\d% full cart:42, hot.*Disk, 576 KiB 0 carts/, /cart:42, hot.*go to the disk.*4\d carts.*in files/, /cart:42, hot.*as written: 1\d\d KiB compressed: \d\d KiB$/, /compressed.*writes are refused/],
  clockwise: [/cart:42 a owner “milk” b owner “milk” c owner “milk”/, /a 19%.*g 7%/, /a 1\d%.*g 1\d%.*cart:10.*a owner 1 a skipped g owner 2 c owner 3.*per node: 16/, /partition 61: a, b, d.*fallback c/],
  ring: [/17% moved Consistent hashing 50% moved Hash modulo n.*cart:42.*f 33/, /16% moved.*b 0/],
  copies: [/coordinator “milk”/, /a owner declared down b owner declared down.*stood in.*“milk”$/],
  quorum: [/W 2: the client waited.*b [\d.]+ ms, not needed/, /W 3: the client waited 20\d ms/],
  consistency: [/“old”, stale.*“new”$/, /W 2 stored stored a “new” b “new” c “old” answered answered.*R 2 → “new” R 2 \+ W 2 > N 3/],
  failure: [/a no link to b b counts as up c reaches b/, /b declared down.*reports b/],
  gossip: [/19 \/ 19/],
  hint: [/d hint for b “milk”/, /b owner “milk” c owner “milk”$/],
  repair: [/d hint for b “bread”/, /b owner “milk”.*d disk lost.*first difference/, /b owner “bread”.*roots are equal/],
  cap: [/a owner “milk, bread”.*c owner “milk, cheese”.*stored.*stored/, /b owner “milk, bread”.*c owner “milk” .*stored.*refused.*refused/, /get via c “milk, bread”$/],
  conflict: [/“milk, bread” vector \[a: 2, c: 0\] “milk, cheese” vector \[a: 1, c: 1\]/, /Siblings.*\[a: 2, c: 0\].*\[a: 1, c: 1\] “milk, bread, cheese” vector \[a: 3, c: 1\] Merged/, /“milk, bread” stored, then dropped “milk, cheese”/],
  strong: [/a proposer “bread” b owner declared down.*c owner “bread”.*stored$/, /a owner declared down b owner “bread”.*c owner “bread”.*via b “bread”$/, /a owner declared down b owner “bread”.*c owner declared down.*refused$/],
  queue: [/proposer.*e owner declared down.*Waiting job3 Working job2 Done job1 LRANGE/, /d declared down.*Waiting empty Working empty Done job1 job2 job3/],
  power: [/Memtable.*cart:42 was flushed.*Commit log.*no longer needed.*SSTable.*\d+ entries holds cart:42/, /“bread” replayed from the log.*SSTable.*\d+ entries.*“bread”$/],
  bloom: [/SSTable.*Found/, /certainly absent [01 ]+.*though it is absent/, /Read in vain/],
  promise: [/stored A write was lost/, /No acknowledged write was lost/],
};

/** What is wrong with the layout: labels on each other, and a button or a result that is out of sight. */
async function flaws(page) {
  const more = () => {
    const found = [];
    const [button, ...others] = document.querySelectorAll(".primary");
    if (others.length > 0) found.push("more than one button is prominent");
    if (button.getBoundingClientRect().bottom > innerHeight) found.push("the button is out of sight");
    const text = document.querySelector(".came-out p, fieldset");
    if (text !== null && text.getBoundingClientRect().bottom > button.getBoundingClientRect().top + 1) found.push("the text is cut");
    return found;
  };
  return [...(await crowded(page)), ...(await page.evaluate(more))];
}

/** Collects all that the figures of a step say, with captions and labels that last only a moment, in `window.labels`. */
function collectLabels() {
  window.labels = new Set();
  new MutationObserver(() => {
    const stage = document.querySelector(":is([data-phase=asked], [data-phase=running]) .stage");
    const texts = stage && document.createTreeWalker(stage, NodeFilter.SHOW_TEXT);
    while (texts?.nextNode()) window.labels.add(texts.currentNode.data);
  }).observe(document.body, { subtree: true, childList: true, characterData: true });
}

const TITLES = { en: /^[ -~]+$/, ko: /[가-힣]/ };

async function speak(page, language) {
  const button = page.locator(`header button[lang=${language}]`);
  if ((await button.count()) > 0) await button.click();
  await page.locator("h1", { hasText: TITLES[language] }).waitFor();
}

describe("every step of every lesson", { timeout: HANG_MS }, () => {
  const SIZES = [[360, 640], [1366, 650], [1440, 900]];
  const COURSES = { short: [{ sizes: SIZES.slice(0, 1), languages: ["en"], isAxed: false }], long: [{ sizes: SIZES, languages: ["ko", "en"], isAxed: true }] };
  matrix(COURSES, ({ sizes, languages }) => `ends on its subject, with no label on another and no term unexplained: ${sizes.join("; ")} in ${languages}`, async ({ sizes, languages, isAxed }) => {
    const [[width, height]] = sizes;
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=server`, { width, height });
    await hurry(page);
    await page.evaluate(collectLabels);
    const wrong = [];
    /** What each lesson says, in the order of reading. */
    const read = {};
    for (const [name, pictures] of Object.entries(LAST_PICTURES)) {
      for (const [step, picture] of pictures.entries()) {
        const at = `[data-lesson=${name}][data-step="${step}"]`;
        await page.locator(`${at}[data-phase=asked]`).waitFor();
        wrong.push(...(await flaws(page)).map((flaw) => `${name} ${step}, asked: ${flaw}`));
        const asked = await page.locator("section.lesson .text").innerText();
        // From within the page: a click from here waits for several frames.
        await page.evaluate(() => ["input[type=radio]", "[data-act=run]"].forEach((control) => document.querySelector(control)?.click()));
        await page.locator(`${at}:is([data-phase=answered], [data-phase=unexpected]) .came-out p`).first().waitFor();
        const { phase, prediction, result } = await page.evaluate(() => JSON.parse(JSON.stringify({ ...window.kvorum.scene.lesson, run: null, parts: null })));
        assert.equal(phase, "answered", `${name} ${step}`);
        for (const size of sizes) {
          if (sizes.length > 1) await resize(page, ...size);
          for (const language of languages) {
            if (languages.length > 1) await speak(page, language);
            wrong.push(...(await flaws(page)).map((flaw) => `${name} ${step}, ${size} ${language}: ${flaw}`));
          }
        }
        const [drawn, said] = await page.evaluate(() => [".stage", ".came-out"].map((part) => document.querySelector(part).innerText.replace(/\s+/g, " ").trim()));
        assert.match(drawn, picture);
        const labels = await page.evaluate(() => [...window.labels].filter((label) => window.labels.delete(label)));
        (read[name] ??= []).push(asked, ...labels, drawn, said);
        assert.doesNotMatch(`${drawn} ${said}`, /\{\w{2,}\}/);
        if (prediction !== null) assert(await page.locator("[data-question]").isVisible(), "the question stays beside its answer");
        if (prediction !== null) assert.match(said, prediction === result.truth ? /^You were right/ : /^Not quite/);
        if (isAxed) wrong.push(...(await violations(page)).map((flaw) => `${name} ${step}: ${flaw}`));
        if (sizes.length > 1) await resize(page, width, height);
        await page.evaluate(() => document.querySelector("[data-act=next]").click());
      }
    }
    wrong.push(...unexplained(Object.values(read).flat(), "en"), ...unexplained(essayTexts("en", (name) => read[name].join(" ")), "en"));
    assert.deepEqual(wrong, []);
    await shows(page, () => window.kvorum.scene.lesson === null);
    assert.deepEqual((await sceneOf(page)).lessonsDone, Object.keys(LAST_PICTURES));
    await close();
  });
});

describe("the first lesson", { timeout: HANG_MS }, () => {
  it("has at most 12 controls, and who closes it never sees it again unasked", async () => {
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=server`, { isNew: true, theme: "light" });
    await page.locator("[data-lesson=server] [data-act=run]").waitFor();
    const controls = await page.locator("a[href], button, input, select, textarea, [tabindex]").count();
    assert(controls <= 12, `${controls} controls`);
    assert.deepEqual(await violations(page), []);
    await page.keyboard.press("Escape");
    await shows(page, () => window.kvorum.scene.lesson === null && window.kvorum.scene.picture?.nodes.length === 5);
    await page.goto(stand.site.page);
    await shows(page, () => window.kvorum !== undefined && !window.kvorum.scene.isLoading);
    assert.equal((await sceneOf(page)).lesson, null);
    await close();
  });
});

describe("a remembered lesson", { timeout: HANG_MS }, () => {
  it("is found by its name, wherever it stands in the order", async () => {
    const before = (page) => page.addInitScript(() => Object.assign(localStorage, { "kvorum.lesson": "cap", "kvorum.lessons-done": "server ring" }));
    const { page, close } = await open(stand.browser, stand.site.page, { isNew: true, before });
    await page.locator("[data-lesson=cap]").waitFor();
    assert.deepEqual((await sceneOf(page)).lessonsDone, ["server", "ring"]);
    await close();
  });
});

describe("an open lesson", { timeout: HANG_MS }, () => {
  it("has a caption for each move, gives all controls to who asks, and leads back", async () => {
    const { page, close } = await open(stand.browser, `${stand.site.page}#lesson=copies`, { width: 1280, height: 720 });
    await hurry(page);
    await page.locator("[data-act=run]").click();
    await page.locator("[data-act=next]").click();
    await phase(page, "asked", 1);
    const question = await page.evaluate(() => window.kvorum.reproduction());
    await page.evaluate(() => {
      const caption = document.querySelector("[data-caption] b");
      window.captions = new Set();
      new MutationObserver(() => window.captions.add(caption.textContent)).observe(caption, { subtree: true, childList: true, characterData: true });
    });
    await page.locator("[data-act=run]").click();
    await phase(page, "answered", 1);
    assert.deepEqual(await page.evaluate(() => [...window.captions]), ["b crashes.", "a crashes.", "A client asks d to read the key.", ""]);
    await page.getByRole("button", { name: "All controls" }).click();
    await page.getByText("and send a get via d.").waitFor();
    await page.locator("button.node").nth(2).click();
    await page.locator("[data-fault=crash]").click();
    const { nowUs } = await sceneOf(page);
    await shows(page, (us) => window.kvorum.scene.nowUs > us + 5_000_000, nowUs);
    await act(page, "setDraft", { verb: "get" });
    await page.getByRole("button", { name: "Send" }).click();
    await page.getByText("Nodes that stand in cannot know that a key is absent.").waitFor();
    await act(page, "pause");
    assert.deepEqual(await violations(page), []);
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
    await page.locator("[data-act=explore]").click();
    await act(page, "follow", old.number);
    assert.match(await page.locator("[data-received=old]").innerText(), /received: old\s+Old: the cluster already had: new/);
    // The figure shows the lesson's R 1 and W 1, until they are changed there.
    assert.match(await page.locator("[data-meaning]").innerText(), /may miss/);
    await page.getByRole("group", { name: "Quorum of the database" }).getByLabel("Acks that a write waits for, W").selectOption("3");
    await page.locator("[data-meaning]", { hasText: "A read sees" }).waitFor();
    await close();
  });
});
