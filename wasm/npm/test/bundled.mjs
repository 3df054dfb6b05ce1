/** The test suite of abstract-level itself, on the private file system of Chromium, as a page that Vite has made. */
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { build } from "vite";
import { PATIENCE_MS, QUIET, executable } from "./chromium.mjs";
import { matrix } from "./matrix.mjs";
import { serve } from "./serve.mjs";

/** With fewer assertions than each makes. The whole suite starts a worker for each of its many stores, and runs on files anyway. */
const PARTS = { short: [["put-get-del", 25]], long: [["all", 4_000]] };

matrix(PARTS, ([part]) => `abstract-level's own suite passes on OPFS: ${part}`, async ([part, assertionsMin]) => {
  const folder = await mkdtemp(join(tmpdir(), "kvorum-bundled-"));
  await build({
    root: fileURLToPath(new URL("bundled", import.meta.url)),
    base: "/kvorum/",
    configFile: false,
    logLevel: "warn",
    // What the suite and its runner take from Node.
    define: { global: "globalThis", __dirname: '"/"' },
    resolve: { alias: { stream: "stream-browserify", path: "path-browserify" } },
    build: { outDir: join(folder, "site"), emptyOutDir: true, rolldownOptions: { transform: { inject: { process: "process/browser.js" } } } },
  });
  const site = await serve(join(folder, "site"), {});
  const browser = await chromium.launchPersistentContext(join(folder, "profile"), { executablePath: executable(), headless: true, args: QUIET });
  browser.setDefaultTimeout(PATIENCE_MS);
  try {
    const page = await browser.newPage();
    const complaints = [];
    page.on("pageerror", (error) => complaints.push(String(error)));
    await page.goto(`${site.address}/kvorum/index.html?part=${part}`);
    let results;
    do {
      await new Promise((done) => setTimeout(done, 200));
      results = await page.evaluate(() => globalThis.results ?? { failed: [] });
      assert.deepEqual([...results.failed, ...complaints], []);
    } while (!results.isDone);
    assert.ok(results.passed > assertionsMin, `only ${results.passed} assertions were made`);
  } finally {
    await browser.close();
    await site.close();
    await rm(folder, { recursive: true, force: true });
  }
});
