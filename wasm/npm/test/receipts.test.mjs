/** What the next leader learns from the receipts, wherever its predecessor died, against a plain list of what is in the log. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Receipts } from "../lib/receipts.js";
import { randomOf } from "./random.mjs";

/** One file of a pool, in memory: Node has no private file system. */
function poolOf(file) {
  return {
    list: () => ["receipts"],
    open: () => 0,
    size: () => file.length,
    truncate: () => 0,
    read: (_, offset, buffer) => buffer.set(file.subarray(offset)),
    write: (_, offset, bytes) => (file.set(bytes, offset), bytes.length),
  };
}

test("a write counts as done if and only if it has reached the log", () => {
  const random = randomOf(4);
  const file = new Uint8Array(16 << 10);
  const tabs = ["a", "b", "c"].map((id) => ({ id, next: 1, unanswered: [] }));
  /** By ticket, the write that has it. */
  const log = [];
  let [checked, store] = [0, undefined];
  for (let term = 1; term <= 400; term += 1) {
    const pool = poolOf(file);
    const receipts = new Receipts(pool, log.length);
    assert.deepEqual([receipts.store, receipts.term], [(store ??= receipts.store), term]);
    for (const tab of tabs) {
      for (const serial of tab.unanswered.splice(0)) {
        assert.equal(receipts.find(tab.id, serial) === "done", log.includes(`${tab.id} ${serial}`), `term ${term}, write ${serial} of ${tab.id}`);
        checked += 1;
      }
    }
    const queued = [];
    for (let [steps, tab] = [random.below(20), random.pick(tabs)]; steps > 0; steps -= 1) {
      const step = random.pick(["write", "write", "write", "write", "refused", "empty", "own", "other tab", "log", "log", "answer"]);
      if (step === "other tab") tab = random.pick(tabs);
      if (step === "write") receipts.add(tab.id, tab.next, log.length + queued.push(`${tab.id} ${tab.next}`));
      if (step === "empty") receipts.add(tab.id, tab.next++, log.length + queued.length);
      if (step === "write" || step === "refused") tab.unanswered.push(tab.next++);
      if (step === "own") {
        pool.beforeOwnBatch();
        queued.push("own");
      }
      if (step === "log") {
        pool.beforeWrite();
        log.push(...queued.splice(0, 1 + random.below(4)));
      }
      if (step === "answer") {
        tab.unanswered.splice(0, random.below(3));
        receipts.settle(tab.id, tab.unanswered[0] ?? tab.next);
      }
    }
    // The next write is on its way and has not arrived.
    for (const tab of tabs) tab.unanswered.push(tab.next++);
  }
  assert.ok(checked > 2_000);
});
