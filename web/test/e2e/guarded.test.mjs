/** A cluster with a password and certificates that no browser knows: the page may speak to the node that served it, and to no other. */
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setTimeout as after_ms } from "node:timers/promises";
import { HEALTHY, threeGuarded } from "./cluster.mjs";
import { HANG_MS, NODE_FLAGS, PATIENCE_MS, fixture, open, shows, withDist, withPatience } from "./harness.mjs";

const stand = fixture({ flags: NODE_FLAGS });
const PASSWORD = "open: sesame";
let folder;
let nodes = [];

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "kvorum-guarded-"));
  nodes = await threeGuarded(folder, PASSWORD);
});
after(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  if (folder !== undefined) await rm(folder, { recursive: true, force: true });
});

describe("a page behind a password", { timeout: HANG_MS }, () => {
  it("is asked for it, and then shows all members through the node that served it", async () => {
    const [{ admin }] = nodes;
    const context = { ignoreHTTPSErrors: true, httpCredentials: { username: "default", password: PASSWORD } };
    const stranger = await stand.browser.newContext({ ignoreHTTPSErrors: true });
    stranger.setDefaultTimeout(PATIENCE_MS);
    const asked = await stranger.newPage();
    await assert.rejects(asked.goto(`https://${admin}/`), /INVALID_AUTH_CREDENTIALS/);
    await stranger.close();
    const heard = new Set();
    const before = async (page) => {
      page.on("websocket", (socket) => socket.once("framereceived", () => heard.add(socket.url())));
      await withPatience(page);
      await withDist(page, `https://${admin}`);
    };
    const { page, close } = await open(stand.browser, `https://${admin}/?live=${admin}`, { context, before });
    await shows(page, () => window.kvorum.scene.live?.status === "attached" && window.kvorum.scene.picture?.nodes.length === 3);
    const relayed = ["events", "members/n2/events", "members/n3/events"].map((path) => `wss://${admin}/${path}`);
    const deadline = Date.now() + PATIENCE_MS;
    while (!relayed.every((url) => heard.has(url))) {
      assert(Date.now() < deadline, `heard only ${[...heard].join(", ")}`);
      await after_ms(100);
    }
    await page.locator(HEALTHY).first().waitFor();
    await close();
  });
});
