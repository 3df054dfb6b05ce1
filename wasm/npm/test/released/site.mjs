/** A site in Chromium that has the package, and whose private file system can be copied from and to a folder. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { URL } from "node:url";
import { chromium } from "playwright-core";
import { QUIET, executable } from "../chromium.mjs";
import { serve } from "../serve.mjs";

const PAGES = {
  "/": "<!doctype html><title>kvorum</title><script type=module src=/page.js></script>",
  "/content.js": fs.readFileSync(new URL("content.mjs", import.meta.url), "utf8"),
  "/page.js": `
    import { Store } from "/kvorum/index.js";
    import { SMALL, differences, fill, goOn } from "/content.js";
    let store;
    async function filesIn(folder, path) {
      const files = [];
      for await (const entry of folder.values()) {
        if (entry.kind === "directory") files.push(...(await filesIn(entry, path + entry.name + "/")));
        else files.push([path + entry.name, new Uint8Array(await (await entry.getFile()).arrayBuffer()).reduce((text, byte) => text + String.fromCharCode(byte), "")]);
      }
      return files;
    }
    globalThis.verbs = {
      open: async (name) => void (store = await Store.open({ name, storage: "opfs", ...SMALL })),
      close: () => store.close(),
      fill: () => fill(store),
      goOn: (rows) => goOn(store, rows),
      differences: (rows) => differences(store, rows),
      files: async () => filesIn(await navigator.storage.getDirectory(), ""),
      async putFile([path, text]) {
        const names = path.split("/");
        let folder = await navigator.storage.getDirectory();
        for (const name of names.slice(0, -1)) folder = await folder.getDirectoryHandle(name, { create: true });
        const file = await (await folder.getFileHandle(names.at(-1), { create: true })).createWritable();
        await file.write(Uint8Array.from(text, (char) => char.charCodeAt(0)));
        await file.close();
      },
    };`,
};

/** Runs `body` in a new browser profile, with the package that is in `packageFolder`. */
export async function withSite(packageFolder, body) {
  const profile = fs.mkdtempSync(join(tmpdir(), "kvorum-released-"));
  const site = await serve(packageFolder, PAGES);
  let browser;
  try {
    browser = await chromium.launchPersistentContext(profile, { executablePath: executable(), headless: true, args: QUIET });
    const page = await browser.newPage();
    const errors = [];
    page.on("pageerror", (error) => errors.push(String(error)));
    /** Calls one of the page's `verbs`. */
    const call = (verb, argument) => page.evaluate(([verb, argument]) => globalThis.verbs[verb](argument), [verb, argument]);
    /** Loads the page anew, which ends the store's worker without a word. */
    const load = async () => {
      await page.goto(site.address);
      await page.waitForFunction(() => globalThis.verbs !== undefined);
    };
    const copyFrom = async (folder) => {
      for (const path of fs.readdirSync(folder, { recursive: true })) {
        if (fs.statSync(join(folder, path)).isFile()) await call("putFile", [path, fs.readFileSync(join(folder, path), "latin1")]);
      }
    };
    const copyTo = async (folder) => {
      for (const [path, text] of await call("files")) {
        fs.mkdirSync(dirname(join(folder, path)), { recursive: true });
        fs.writeFileSync(join(folder, path), Buffer.from(text, "latin1"));
      }
    };
    await load();
    await body({ call, load, copyFrom, copyTo });
    assert.deepEqual(errors, []);
  } finally {
    await browser?.close();
    await site.close();
    fs.rmSync(profile, { recursive: true, force: true });
  }
}
