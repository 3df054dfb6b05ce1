/**
 * Stores that released versions of the package wrote in Chromium's private file system open whole.
 *
 *   node test/released-opfs.mjs [folder of the package]
 */
import assert from "node:assert/strict";
import console from "node:console";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { URL, fileURLToPath } from "node:url";
import { keptStores } from "./released/kept.mjs";
import { withSite } from "./released/site.mjs";

const packageFolder = process.argv[2] ?? fileURLToPath(new URL("..", import.meta.url));

for (const { title, about, rows, unpack } of keptStores("opfs")) {
  const folder = fs.mkdtempSync(join(tmpdir(), "kvorum-released-"));
  try {
    unpack(folder);
    await withSite(packageFolder, async ({ call, load, copyFrom }) => {
      await copyFrom(folder);
      await call("open", about.name);
      assert.deepEqual(await call("differences", rows), []);
      const later = await call("goOn", rows);
      await call("close");
      await load();
      await call("open", about.name);
      assert.deepEqual(await call("differences", later), []);
      assert.notDeepEqual(await call("differences", rows), [], "the old list no longer fits, and that is noticed");
      await call("close");
    });
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
  console.log(`ok ${title} opens whole, takes writes, and opens again`);
}
