/**
 * The stores that released versions wrote, as they are kept in the repository:
 *
 *   tests/data/format-N/stores/KIND/NAME.tar.gz   a folder (KIND `file`), or a site's whole private file system (`opfs`)
 *   tests/data/format-N/stores/KIND/NAME.jsonl    a line about the store, then its list: see content.mjs
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { join } from "node:path";
import { URL, fileURLToPath } from "node:url";

const DATA = fileURLToPath(new URL("../../../../tests/data", import.meta.url));

/** All of one kind, of all formats. */
export function keptStores(kind) {
  const stores = fs.readdirSync(DATA).sort().flatMap((format) => {
    const folder = join(DATA, format, "stores", kind);
    const archives = fs.existsSync(folder) ? fs.readdirSync(folder).filter((file) => file.endsWith(".tar.gz")) : [];
    return archives.map((file) => {
      const name = file.replace(".tar.gz", "");
      const lines = fs.readFileSync(join(folder, `${name}.jsonl`), "utf8").trimEnd().split("\n");
      const [about, ...rows] = lines.map((line) => JSON.parse(line));
      return { title: `${format}/${name}`, about, rows, unpack: (to) => execFileSync("tar", ["-xzf", join(folder, file), "-C", to]) };
    });
  });
  assert.ok(stores.length >= 2, `there are stores of the kind ${kind}`);
  return stores;
}

/** Packs a folder as `path.tar.gz`, with its list. Nothing in the archive names its maker or the time. */
export function keep(folder, path, about, rows) {
  const flags = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0", "--use-compress-program=gzip -9n"];
  execFileSync("tar", [...flags, "-cf", `${path}.tar.gz`, "-C", folder, "."], { stdio: "pipe" });
  fs.writeFileSync(`${path}.jsonl`, [about, ...rows].map((line) => `${JSON.stringify(line)}\n`).join(""));
}
