/**
 * Runs test files side by side, in the order in which they are named; `node --test` would sort them, and a slow one that starts
 * last runs alone. A file that is named twice runs once, so the slow ones can be named in front of a pattern.
 *
 *   node run.mjs FILE...
 */
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import process from "node:process";
import { run } from "node:test";
import { spec } from "node:test/reporters";
import { hasTests } from "./matrix.mjs";

const files = [...new Set(process.argv.slice(2))].filter((file) => hasTests(readFileSync(file, "utf8")));
if (files.length === 0) throw new Error("no file with tests is named: node run.mjs FILE...");

// One more than there are cores, for each file also waits: for a frame, a disk or a node.
run({ files, concurrency: availableParallelism() + 1 })
  .on("test:fail", () => (process.exitCode = 1))
  .compose(new spec())
  .pipe(process.stdout);
