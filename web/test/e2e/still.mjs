/**
 * The default cluster, paused at the moment when its nodes have met. Loading the page costs more than most tests do, so those of a
 * file share one tab, in which the cluster begins anew. A test that changes more than the scene (a tab of the view, the language,
 * a style) opens a page of its own.
 */
import assert from "node:assert/strict";
import { FORMED_US, open, resize, sceneOf } from "./harness.mjs";

/** The tab that no test is using, with the scene that it began with. One whose test failed never comes back. */
let spare = null;

async function beginAnew(page, draft) {
  await page.evaluate(async ([draft, until]) => {
    const { actions, scene, run } = globalThis.kvorum;
    actions.setView("cluster");
    actions.selectKey(null);
    actions.selectNode(null);
    actions.setDraft(draft);
    actions.setSpeed(1);
    actions.setSlowMotion(true);
    // After a seed that is none, the page forgets the options of the cluster before.
    actions.startAgain("none");
    actions.startAgain("7");
    actions.pause();
    while (scene.isLoading || scene.nowUs < until) await new Promise(globalThis.requestAnimationFrame);
    await run({ until });
  }, [draft, FORMED_US]);
  return sceneOf(page);
}

/**
 * As `open`; `close` leaves the tab to the next test.
 * @param {ReturnType<typeof import("./harness.mjs").fixture>} stand
 */
export async function still(stand, { width = 1440, height = 900 } = {}) {
  const { tab, first } = spare ?? { tab: await open(stand.browser, stand.site.page, { width, height }), first: null };
  spare = null;
  const { page } = tab;
  const size = page.viewportSize();
  if (size.width !== width || size.height !== height) await resize(page, width, height);
  const scene = await beginAnew(page, (first ?? (await sceneOf(page))).draft);
  if (first !== null) assert.deepEqual(scene, first, "the test before has left something in the scene");
  return {
    page,
    close: async () => {
      assert.deepEqual(tab.complaints(), []);
      await page.evaluate(() => globalThis.kvorum.actions.pause());
      spare = { tab, first: scene };
    },
  };
}
