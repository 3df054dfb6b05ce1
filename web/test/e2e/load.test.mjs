/**
 * The Load view, the charts by node and the heat on the live ring, under a load
 * that two partitions get most of.
 */
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe } from "node:test";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { threeNodes } from "./cluster.mjs";
import {
  HANG_MS,
  NODE_FLAGS,
  crowded,
  fixture,
  resize,
  tabOf,
  violations,
  withDist,
  withPatience,
} from "./harness.mjs";
import { send, startLoad } from "./skewed-load.mjs";

const stand = fixture({ flags: NODE_FLAGS });
const MARKUP = "{limit:api}<img src=x onerror=alert(1)>";
let folder;
let nodes = [];
let endLoad;
let partition;

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "kvorum-load-"));
  nodes = await threeNodes(folder, ["--partitions", "128"]);
  await send(nodes[0], 1, [`SET "${MARKUP}" ${"v".repeat(5_000)}`]);
  partition = String(
    JSON.parse(await send(nodes[0], 1, ["KV.EXPLAIN limit:api"])).partition,
  );
  endLoad = startLoad(nodes, 1, 300);
});
after(async () => {
  await endLoad?.();
  await Promise.all(nodes.map((node) => node.stop()));
  if (folder !== undefined) await rm(folder, { recursive: true, force: true });
});

async function visit(path, options = {}) {
  const origin = `http://${nodes[0].admin}`;
  const tab = await tabOf(stand.browser, {
    ...options,
    before: (page) => Promise.all([withPatience(page), withDist(page, origin)]),
  });
  await tab.page.goto(origin + path, { waitUntil: "commit" });
  return tab;
}

describe("the load of a cluster", { timeout: HANG_MS, concurrency: 1 }, () => {
  it("shows the hot partition first, and by keyboard its keys and its slow script", async () => {
    const { page, close } = await visit("/overview.html#load");
    await page.getByRole("combobox", { name: "Database" }).selectOption("1");
    const row = page.locator(
      `[data-heat] [data-row="${partition}"]:first-child`,
    );
    await row
      .filter({ hasText: /n\d, n\d, n\d.*KiB.*\/s\s*[56]\d %/s })
      .waitFor();
    await page
      .locator("[data-hot] tbody tr:first-child", {
        hasText: new RegExp(`limit:api\\s*${partition}`),
      })
      .waitFor();
    await row.getByRole("link").focus();
    await page.keyboard.press("Enter");
    await page
      .locator(`[data-partition="${partition}"]`, {
        hasText: /Owners: n\d, n\d, n\d/,
      })
      .waitFor();
    await page
      .locator("[data-hot]", { hasText: "limit:api", hasNotText: "jobs:mail" })
      .waitFor();
    await page
      .locator("[data-slow]", {
        hasText: /sales report.*\{limit:api\}:report/s,
      })
      .waitFor();
    await page
      .locator("[data-largest] tbody tr:first-child")
      .getByRole("link", { name: MARKUP })
      .click();
    await page.locator("[data-key]", { hasText: "5,000 bytes" }).waitFor();
    assert.equal(await page.locator("img").count(), 0);
    await close();
  });

  it("splits the charts by node, puts the slow script before its victims, and lists no problem for it", async () => {
    const { page, close } = await visit("/overview.html");
    await page.getByRole("checkbox", { name: "By node" }).check();
    await page
      .locator("[data-chart=requests] figcaption", {
        hasText: /n1 \d.*n2 \d.*n3 \d/s,
      })
      .waitFor();
    await page
      .locator("[data-slow] tbody tr:first-child", { hasText: "sales report" })
      .waitFor();
    assert.equal(
      await page.locator("[data-problem]:not([data-problem=disk-low])").count(),
      0,
    );
    await close();
  });

  it("draws the heat of any database on the live ring, and looks its keys up", async () => {
    const { page, close } = await visit(`/?live=${nodes[0].admin}`);
    await page.getByRole("combobox", { name: "Database" }).selectOption("1");
    await page.locator("path[data-heat='1']").waitFor({ state: "attached" });
    await page.locator("#live-key").fill("limit:api");
    await page.keyboard.press("Enter");
    await page.locator("[data-value]", { hasText: /\d{2}/ }).waitFor();
    await page
      .locator("[data-hottest] li:first-child")
      .getByRole("link", { name: `Partition ${partition}` })
      .click();
    await page.locator(`[data-partition="${partition}"]`).waitFor();
    await close();
  });

  matrix(
    { short: [["en", "dark"]], long: [["ko", "light"]] },
    ([language]) =>
      `passes axe, and no words overlap at three sizes: ${language}`,
    async ([language, theme]) => {
      const { page, close } = await visit(
        `/overview.html#load?db=1&by=time&partition=${partition}`,
        { language, theme },
      );
      for (const part of ["heat", "hot", "largest", "slow"])
        await page.locator(`[data-${part}] table`).waitFor();
      for (const [width, height] of [
        [1440, 900],
        [900, 650],
        [360, 640],
      ]) {
        await resize(page, width, height);
        assert.deepEqual(
          [...(await crowded(page)), ...(await violations(page))],
          [],
        );
      }
      await close();
    },
  );
});
