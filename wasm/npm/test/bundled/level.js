/** Runs the suite, or with `?part=put-get-del` that part of it, and keeps its results in `globalThis` for `../bundled.mjs`. */
import common from "abstract-level/test/common.js";
import suite from "abstract-level/test/index.js";
import putGetDel from "abstract-level/test/put-get-del-test.js";
import { KvorumLevel } from "kvorum/level";
import address from "kvorum/kvorum.wasm?url";
import test from "tape";

const wasm = await WebAssembly.compileStreaming(fetch(address));
/** Compiled once for the workers of all stores. */
class Level extends KvorumLevel {
  async _open(options) {
    try {
      await super._open({ ...options, wasm });
    } catch (error) {
      globalThis.results.failed.push(`a store was not opened: ${error.message}`);
      throw error;
    }
  }
}

globalThis.results = { passed: 0, failed: [], isDone: false };
let name = "";
const rows = test.createStream({ objectMode: true });
rows.on("data", (row) => {
  if (row.type === "test") name = row.name;
  if (row.type === "assert" && row.ok) globalThis.results.passed += 1;
  if (row.type === "assert" && !row.ok) globalThis.results.failed.push(`${name}: ${row.name} (${row.error})`);
});
rows.on("end", () => (globalThis.results.isDone = true));

/** The suite leaves more open than a browser has room for, which is about 120 modules. No test goes back further than this. */
const LATEST = 40;
const latest = [];
let count = 0;
function factory(options) {
  const db = new Level(`level ${(count += 1)}`, options);
  // Only the store under it: tests that are over still listen to what happens to the database.
  if (latest.push(db) > LATEST) latest.shift()._close().catch(() => {});
  return db;
}
if (new URLSearchParams(location.search).get("part") === "put-get-del") putGetDel.all(test, common({ test, factory }));
else suite({ test, factory });
