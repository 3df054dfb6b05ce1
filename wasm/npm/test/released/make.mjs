/**
 * Makes the stores that are kept as test data of a format. CONTRIBUTING.md says when.
 *
 *   node test/released/make.mjs PACKAGE OUT      PACKAGE: the folder of the released package, with its `dist`
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { URL, fileURLToPath } from "node:url";
import { keep } from "./kept.mjs";
import { withSite } from "./site.mjs";

assert.equal(process.argv.length, 4, "usage: node make.mjs PACKAGE OUT");
const [packageFolder, out] = process.argv.slice(2).map((path) => resolve(path));
/** The package encodes these characters in the name of the store's folder. Later versions must find it. */
const OPFS_NAME = "notes.v1/서울";
/** The file that keeps space back for deletions. */
const BALLAST = "000000.tmp";

const root = fs.mkdtempSync(join(tmpdir(), "kvorum-released-"));
try {
  for (const kind of ["file", "opfs"]) fs.mkdirSync(join(out, kind), { recursive: true });
  for (const end of ["closed", "killed"]) {
    const [folder, list] = [join(root, end), join(root, `${end}.json`)];
    const writer = fileURLToPath(new URL("writer.mjs", import.meta.url));
    const { status, signal } = spawnSync(process.execPath, [writer, packageFolder, folder, list, end], { stdio: "inherit" });
    assert.deepEqual([status, signal], end === "closed" ? [0, null] : [null, "SIGKILL"]);
    assert.equal(fs.existsSync(join(folder, BALLAST)), end === "killed", "only a store that was not closed has its ballast");
    const story = `A folder with tables and a log, written in Node and ${end}.`;
    keep(folder, join(out, "file", end), { story }, JSON.parse(fs.readFileSync(list, "utf8")));
  }
  for (const end of ["closed", "abandoned"]) {
    await withSite(packageFolder, async ({ call, load, copyTo }) => {
      await call("open", OPFS_NAME);
      const rows = await call("fill");
      if (end === "closed") await call("close");
      await load();
      const folder = join(root, `opfs-${end}`);
      await copyTo(folder);
      keep(folder, join(out, "opfs", end), { story: `A store with tables and a log, written in Chromium and ${end}.`, name: OPFS_NAME }, rows);
    });
  }
} finally {
  fs.rmSync(root, { recursive: true, force: true });
}
