/** A live node whose database 0 holds a collection. */
// Tier: quick
import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe } from "node:test";
import { it } from "../../../wasm/npm/test/matrix.mjs";
import { Node, kvorum } from "./cluster.mjs";
import { HANG_MS, NODE_FLAGS, act, fixture, open, shows, violations } from "./harness.mjs";
import { freePorts } from "./ports.mjs";

const stand = fixture({ flags: NODE_FLAGS });
let folder;
let node;

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "kvorum-page-"));
  node = new Node("n1", folder, await freePorts(3), null, ["--mode", "strong"]);
  node.start();
  await node.knowsAll(1);
});
after(async () => {
  await node?.stop();
  if (folder !== undefined) await rm(folder, { recursive: true, force: true });
});

describe("a key that holds a collection", { timeout: HANG_MS }, () => {
  it("shows its type, its length and its first elements as text", async () => {
    const file = join(folder, "jobs.jsonl");
    const elements = ["<b>first</b>", { hex: "ff00" }, ...Array.from({ length: 1_200 }, (_, index) => `job ${index}`)];
    await writeFile(file, JSON.stringify({ key: "jobs", type: "list", elements }));
    kvorum("import", file, "--exported", "--admin", node.admin);
    const { page, close } = await open(stand.browser, `http://${node.admin}/?live=${node.admin}`);
    await shows(page, () => window.kvorum.scene.live?.status === "attached");
    await act(page, "selectKey", "jobs");
    await page.locator("[data-elements]").waitFor();
    assert.match(await page.locator("[data-value]").innerText(), /list of length 1,202\s+<b>first<\/b>\s+0xff00\s+job 0[^]*job 7\s+and 1,192 more/);
    assert.deepEqual(await violations(page), []);
    await close();
  });
});
