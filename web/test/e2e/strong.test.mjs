/** A cluster whose keys a majority decides, in a real browser. */
// Tier: quick
import assert from "node:assert/strict";
import { describe } from "node:test";
import { matrix } from "../../../wasm/npm/test/matrix.mjs";
import { FORMED_US, HANG_MS, act, crowded, fixture, open, pass, sceneOf, send, shows, violations } from "./harness.mjs";

const stand = fixture();

describe("a strong cluster", { timeout: HANG_MS }, () => {
  const LOOKS = { short: [["en", "light", 1440, 900]], long: [["ko", "dark", 390, 844]] };
  matrix(LOOKS, ([language, , width]) => `is chosen where R and W are, and shows its ballots: ${language}, ${width} wide`, async ([language, theme, width, height]) => {
    const { page, close } = await open(stand.browser, stand.site.page, { language, theme, width, height });
    const isPhone = width < 900;
    if (isPhone) await page.getByRole("tab", { name: "멤버" }).click();
    const choices = page.locator(".quorum select");
    assert.equal(await choices.count(), 4);
    await choices.last().selectOption("strong");
    await shows(page, (us) => window.kvorum.scene.picture?.keyspace.mode === "strong" && window.kvorum.scene.nowUs > us, FORMED_US);
    // N and the rule: R and W are a majority.
    assert.equal(await choices.count(), 2);
    assert.equal(await choices.last().inputValue(), "strong");
    assert.deepEqual(await violations(page), []);
    assert.deepEqual(await crowded(page), []);

    await act(page, "pause");
    await shows(page, () => !window.kvorum.scene.isPlaying);
    const first = await send(page, { verb: "put", key: "cart", value: "milk", through: 0 });
    assert.deepEqual([first.outcome, first.ballot.step], ["done", 0]);
    await pass(page, 5_000);
    if (isPhone) await page.getByRole("tab", { name: "요청" }).click();
    else await act(page, "setView", "request");
    const figure = page.locator(".figure svg");
    await figure.getByText(language === "ko" ? "약속 요청" : "asks for promises").waitFor();
    await figure.getByText(language === "ko" ? /^투표 번호 / : /^ballot /).waitFor();
    const next = await send(page, { verb: "put", key: "cart", value: "eggs", through: 0 });
    assert.deepEqual([next.ballot.step, next.ballot.ms], [1, first.ballot.ms]);
    await figure.getByText(language === "ko" ? "약속 요청" : "asks for promises").waitFor({ state: "detached" });
    assert.deepEqual(await violations(page), []);

    // The page comes back with it.
    await shows(page, () => sessionStorage.getItem("kvorum.run") !== null);
    await page.reload();
    await shows(page, () => window.kvorum?.scene.requests.length === 2);
    assert.equal((await sceneOf(page)).picture.keyspace.mode, "strong");
    await close();
  });
});
