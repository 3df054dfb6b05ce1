/** Fills a store for make.mjs, in a process that can be killed: `node writer.mjs PACKAGE FOLDER LIST closed|killed`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { pathToFileURL } from "node:url";
import { SMALL, fill } from "./content.mjs";

const [packageFolder, name, list, end] = process.argv.slice(2);
const { Store } = await import(pathToFileURL(join(packageFolder, "index.js")).href);
const store = await Store.open({ name, storage: "file", ...SMALL });
writeFileSync(list, JSON.stringify(await fill(store)));
if (end === "killed") process.kill(process.pid, "SIGKILL");
await store.close();
