/** Folders that released versions of the package wrote open whole. */
// Tier: quick
import assert from "node:assert/strict";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { Store } from "kvorum";
import { SMALL, differences, goOn } from "./released/content.mjs";
import { keptStores } from "./released/kept.mjs";

const root = fs.mkdtempSync(join(tmpdir(), "kvorum-released-"));
after(() => fs.rmSync(root, { recursive: true, force: true }));

const STORES = keptStores("file");
function copyOf({ unpack }) {
  const folder = fs.mkdtempSync(join(root, "store-"));
  unpack(folder);
  return folder;
}

for (const kept of STORES) {
  test(`${kept.title} opens whole, takes writes, and opens again`, async () => {
    const name = copyOf(kept);
    let store = await Store.open({ name, storage: "file", ...SMALL });
    assert.deepEqual(await differences(store, kept.rows), []);
    const rows = await goOn(store, kept.rows);
    assert.deepEqual(await differences(store, rows), []);
    await store.close();
    store = await Store.open({ name, storage: "file" });
    assert.deepEqual(await differences(store, rows), []);
    await store.close();
  });
}

test("a store that differs from its list is noticed", async () => {
  const store = await Store.open({ name: copyOf(STORES[0]), storage: "file" });
  await store.del("fruit");
  await store.put("expires in a century", "late");
  await store.put("deleted", "was here");
  await store.sublevel("people").put("fruit", "pear");
  await store.put("not listed", "");
  assert.deepEqual(await differences(store, STORES[0].rows), [
    '["fruit"] is missing',
    '["expires in a century"] has another expiry',
    '["deleted"] is back',
    '["people","fruit"] has another value',
    "the number of keys differs",
  ]);
  await store.close();
});
