/** A cluster with `--mode redis`, whose page is opened through a tunnel at another port. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { after, before, describe, it } from "node:test";
import { Node, kvorum } from "./cluster.mjs";
import { HANG_MS, NODE_FLAGS, crowded, fixture, tabOf, violations, withDist, withPatience } from "./harness.mjs";
import { freePorts } from "./ports.mjs";

const stand = fixture({ flags: NODE_FLAGS });
let folder;
let node;
let tunnel;

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "kvorum-tunnel-"));
  node = new Node("n1", folder, await freePorts(3), null, ["--mode", "redis"]);
  node.start();
  await node.knowsAll(1);
  const port = Number(node.admin.split(":")[1]);
  tunnel = createServer((near) => pipeline(near, connect(port, "127.0.0.1"), near, () => undefined));
  await once(tunnel.listen(0, "127.0.0.1").unref(), "listening");
});
after(async () => {
  tunnel?.close();
  await node?.stop();
  if (folder !== undefined) await rm(folder, { recursive: true, force: true });
});

describe("the page behind a tunnel", { timeout: HANG_MS }, () => {
  it("has a console, and a cluster with databases in place of slots and hints", async () => {
    const origin = `http://127.0.0.1:${tunnel.address().port}`;
    const prepare = (page) => Promise.all([withPatience(page), withDist(page, origin)]);
    const { page, close } = await tabOf(stand.browser, { width: 1280, height: 800, before: prepare });
    await page.goto(`${origin}/overview.html#console`);
    const field = page.locator("[data-console] textarea");
    await field.fill("SELECT 3\nRPUSH jobs a");
    await field.press("Enter");
    await page.locator("[data-reply]", { hasText: "(integer) 1" }).waitFor();
    await page.getByRole("link", { name: "Cluster" }).click();
    await page.locator("[data-database='3']").waitFor();
    assert.doesNotMatch(await page.locator("body").innerText(), /slot|hint|sibling|4,096/i);
    assert.deepEqual([...(await crowded(page)), ...(await violations(page))], []);
    await close();
  });

  it("shows the slots once database 0 is sharded, and still no hints", async () => {
    const origin = `http://127.0.0.1:${tunnel.address().port}`;
    const prepare = (page) => Promise.all([withPatience(page), withDist(page, origin)]);
    const { page, close } = await tabOf(stand.browser, { width: 1280, height: 800, before: prepare });
    await page.goto(`${origin}/overview.html`);
    await page.getByRole("link", { name: "Cluster" }).click();
    await page.locator("[data-database='3']").waitFor();
    kvorum("keyspace", "shard", "0", "--yes", "--admin", `http://${node.admin}`);
    await page.getByText("4,096").waitFor();
    assert.doesNotMatch(await page.locator("body").innerText(), /hint|sibling/i);
    assert.deepEqual([...(await crowded(page)), ...(await violations(page))], []);
    await close();
  });
});
