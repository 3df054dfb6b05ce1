/** Three native processes, and the page that one of them serves. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe } from "node:test";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { HEALTHY, Node, threeNodes } from "./cluster.mjs";
import { HANG_MS, NODE_FLAGS, act, crowded, fixture, open, sceneOf, shows, violations, withDist, withPatience } from "./harness.mjs";
import { freePorts } from "./ports.mjs";

const stand = fixture({ flags: NODE_FLAGS });
let folder;
let nodes = [];

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "kvorum-page-"));
  nodes = await threeNodes(folder);
});
after(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  if (folder !== undefined) await rm(folder, { recursive: true, force: true });
});

async function attached(options = {}) {
  const { admin } = nodes[0];
  await nodes[0].knowsAll(3);
  const before = (page) => Promise.all([withPatience(page), withDist(page, `http://${admin}`)]);
  const tab = await open(stand.browser, `http://${admin}/?live=${admin}`, { ...options, before });
  await shows(tab.page, () => window.kvorum.scene.live?.status === "attached" && window.kvorum.scene.picture?.nodes.length === 3);
  // The test before may have started one again a moment ago.
  await shows(tab.page, () => window.kvorum.scene.picture.nodes.every((node) => node.state === "up"));
  return tab;
}

/** A lost connection is an error to the console, and meant to be. */
const LOST = /WebSocket|ERR_CONNECTION|Failed to load resource|Failed to fetch/i;

describe("a page that a node serves", { timeout: HANG_MS }, () => {
  const LOOKS = { long: [["own", 1440, 900], ["own", 1280, 800], ["own", 1100, 700], ["wide", 1440, 900], ["wide", 1280, 800], ["wide", 1100, 700]] };
  matrix(LOOKS, ([font, width, height]) => `keeps the name of a key off the words in its corners, wherever the key is, in its ${font} font: ${width} × ${height}`, async ([font, width, height]) => {
    const { page, close } = await attached({ width, height, font });
    assert.equal(await page.evaluate(() => [...document.fonts].every(({ status }) => status === "loaded")), true, "the policy of the node lets it in");
    await act(page, "selectNode", 1);
    let named = 0;
    for (let number = 0; number < 24; number++) {
      const key = `a rather long name of a key: ${number}`;
      await act(page, "selectKey", key);
      await shows(page, (key) => window.kvorum.scene.keyPicture?.key === key, key);
      const [names, corners] = await page.evaluate(() =>
        ["[data-key-name]", ".corner div, .corner .quorum svg"].map((selector) =>
          [...document.querySelectorAll(selector)].map((element) => {
            const { left, top, right, bottom } = element.getBoundingClientRect();
            return { left, top, right, bottom, text: element.textContent };
          }),
        ),
      );
      named += names.length;
      assert(corners.length >= 4 || width < 1276);
      assert.deepEqual(await crowded(page), [], `${width}`);
      for (const name of names) {
        for (const corner of corners) {
          const isClear = name.right <= corner.left || corner.right <= name.left || name.bottom <= corner.top || corner.bottom <= name.top;
          assert(isClear, `${width}: ${JSON.stringify({ name, corner })}`);
        }
      }
    }
    assert(named > 12, `${named} of 24 are named`);
    await close();
  });

  it("says beside its field what is wrong with a key that is looked up, and offers no composer in the request view", async () => {
    const { page, close } = await attached();
    const field = page.locator("#live-key");
    await field.fill("k".repeat(65_536));
    await field.press("Enter");
    const said = page.locator("#live-key-trouble");
    await said.waitFor();
    assert.match(await said.innerText(), /65,535/);
    assert.equal(await field.getAttribute("aria-invalid"), "true");
    assert.doesNotMatch(await page.locator("[data-stage]").innerText(), /65,535/);
    await field.fill("k");
    await field.press("Enter");
    await said.waitFor({ state: "detached" });
    await act(page, "setView", "request");
    await page.getByRole("heading", { level: 1 }).first().waitFor();
    if ((await sceneOf(page)).requests.length === 0) await page.getByText("What clients ask the cluster").waitFor();
    assert.equal(await page.getByRole("button", { name: "Go to the composer" }).count(), 0);
    await close();
  });

  it("shows the live cluster, what is written to it, and where a key lies", async () => {
    const { page, close } = await attached();
    const scene = await sceneOf(page);
    assert.equal(scene.mode, "live");
    // Their places are by number, which are given out in the order in which they came.
    const shown = scene.picture.nodes.map(({ name, state, admin }) => ({ name, state, admin })).sort((a, b) => (a.name < b.name ? -1 : 1));
    assert.deepEqual(shown, nodes.map(({ admin }, index) => ({ name: `n${index + 1}`, state: "up", admin })));
    assert(scene.picture.owners.every((owners) => owners.length === 3));
    let isWriting = true;
    const writing = (async () => {
      for (let number = 0; isWriting; number++) {
        const answer = await nodes[number % 3].put(`city:${number}`, "Seoul");
        assert(answer.ok, await answer.text());
      }
    })();
    await shows(page, () => window.kvorum.scene.requests.some((request) => request.outcome === "done" && request.votes.length >= 2));
    await shows(page, () => window.kvorum.scene.flights.some((flight) => flight.label === "flight.write"));
    await shows(page, () => window.kvorum.scene.live.heat.length > 0 && window.kvorum.scene.live.eventsPerSecond > 0);
    await shows(page, () => window.kvorum.scene.live.rates.some((rate) => rate?.asked > 0));
    isWriting = false;
    await writing;
    await act(page, "selectKey", "city:0");
    await shows(page, () => window.kvorum.scene.keyPicture?.key === "city:0" && window.kvorum.scene.keyPicture.copies.length === 3);
    assert((await sceneOf(page)).keyPicture.copies.every((copy) => copy.isCurrent));
    assert.match(await page.locator("[data-value]").innerText(), /database 0: Seoul\s+does not expire/);
    await page.locator(HEALTHY).first().waitFor();
    await act(page, "selectNode", scene.picture.nodes.findIndex((node) => node.name === "n3"));
    await shows(page, () => window.kvorum.scene.nodePicture?.name === "n3");
    await close();
  });

  it("names both reporters soon after a process is killed, and sees it come back", async () => {
    const { page, close } = await attached({ allow: LOST });
    const names = (await sceneOf(page)).picture.nodes.map((node) => node.name);
    const [killed, ...others] = ["n3", "n1", "n2"].map((name) => names.indexOf(name));
    others.sort();
    const began = Date.now();
    await nodes[2].stop("SIGKILL");
    await shows(page, (killed) => window.kvorum.scene.picture.nodes[killed].state === "down" && window.kvorum.scene.live.lastDown?.node === killed, killed);
    console.log(`a killed process showed as Down after ${Date.now() - began} ms`);
    const { live, picture } = await sceneOf(page);
    assert.deepEqual([live.lastDown.node, [...live.lastDown.reporters].sort()], [killed, others]);
    assert.deepEqual([...picture.nodes[killed].reporters].sort(), others);
    assert.equal(live.status, "attached");
    nodes[2].start();
    await shows(page, (killed) => window.kvorum.scene.picture.nodes[killed].state === "up" && window.kvorum.scene.live.lastDown.backAfterMs !== null, killed);
    // A second death is told of by its own reports.
    const first = live.lastDown;
    await nodes[2].stop("SIGKILL");
    await shows(page, (atMs) => window.kvorum.scene.live.lastDown.atMs > atMs, first.atMs);
    const second = (await sceneOf(page)).live.lastDown;
    assert(second.apartMs < second.atMs - first.atMs - first.apartMs, JSON.stringify([first, second]));
    console.log(`reports came ${first.apartMs} and ${second.apartMs} ms apart`);
    nodes[2].start();
    await shows(page, (killed) => window.kvorum.scene.picture.nodes[killed].state === "up" && window.kvorum.scene.live.lastDown.backAfterMs !== null, killed);
    await close();
  });

  it("draws what was answered as arrived, in order, from the moment it attaches", async () => {
    let isWriting = true;
    const writing = (async () => {
      for (let number = 0; isWriting; number++) await (await nodes[number % 3].put(`order:${number}`, "Seoul")).text();
    })();
    const { page, close } = await attached();
    await shows(page, () => window.kvorum.scene.requests.filter((request) => request.outcome === "done").length > 30);
    isWriting = false;
    await writing;
    const done = (await sceneOf(page)).requests.filter((request) => request.outcome === "done");
    const wrong = done.flatMap(({ number, legs }) => legs.filter((leg) => {
      if (leg.answeredUs === null) return false;
      const times = [leg.askedUs, leg.reachedUs, leg.syncedUs ?? leg.reachedUs, leg.answeredUs];
      return times.some((us, index) => us === null || us < (times[index - 1] ?? 0));
    }).map((leg) => [number, leg]));
    assert.deepEqual(wrong, []);
    await close();
  });

  it("goes back to the cluster by another member when the one that served it is gone", async () => {
    const { page, close } = await attached({ allow: LOST });
    await shows(page, () => window.kvorum.scene.live.status === "attached" && window.kvorum.scene.live.rates.length === 3);
    await nodes[0].stop("SIGKILL");
    await shows(page, (admin) => window.kvorum.scene.live.status === "attached" && window.kvorum.scene.live.address !== admin, nodes[0].admin);
    await act(page, "setMode", "simulated");
    await shows(page, () => window.kvorum.scene.mode === "simulated");
    await act(page, "setMode", "live");
    await shows(page, () => window.kvorum.scene.live?.status === "attached" && window.kvorum.scene.picture?.nodes.length === 3);
    nodes[0].start();
    await shows(page, () => window.kvorum.scene.picture.nodes.every((node) => node.state === "up"));
    await close();
  });

  it("keeps its picture when all connections are lost, and attaches again by itself", async () => {
    const { page, close } = await attached({ allow: LOST });
    // Who serves the page is about to be gone: its parts are there before they are wanted.
    await shows(page, () => performance.getEntriesByType("resource").some((one) => /RequestView.*\.js/.test(one.name)));
    await act(page, "selectKey", "city:0");
    await Promise.all(nodes.slice(1).map((node) => node.stop("SIGKILL")));
    await page.locator("[data-health=notServing]").waitFor();
    await page.locator("[data-problem=no-quorum]").waitFor();
    await page.locator("ol .row", { hasText: "no answer" }).nth(1).waitFor();
    await nodes[0].stop("SIGKILL");
    await shows(page, () => window.kvorum.scene.live.status === "lost");
    const { trouble, picture } = await sceneOf(page);
    assert.equal(trouble.code, "connectionLost");
    assert.equal(picture.nodes.length, 3);
    // It is said wherever one looks, and nothing there asks to write.
    await act(page, "setView", "request");
    await page.getByRole("alert").filter({ hasText: "The connection to" }).waitFor();
    assert.equal(await page.getByRole("button", { name: "Go to the composer" }).count(), 0);
    await act(page, "setView", "cluster");
    await act(page, "selectKey", "nobody-answers");
    assert.equal((await sceneOf(page)).fieldTrouble?.trouble.code, "connectionLost");
    await page.getByRole("button", { name: "한국어" }).click();
    await shows(page, () => document.documentElement.lang === "ko");
    await page.getByRole("button", { name: "EN" }).click();
    for (const node of nodes) node.start();
    await shows(page, () => window.kvorum.scene.live.status === "attached" && window.kvorum.scene.trouble === null);
    await shows(page, () => window.kvorum.scene.picture.nodes.every((node) => node.state === "up"));
    await close();
  });

  it("believes those that answer, when the one that served it hangs", async () => {
    const { page, close } = await attached({ allow: LOST });
    const [{ process: hung }] = nodes;
    hung.kill("SIGSTOP");
    try {
      await shows(page, () => window.kvorum.scene.picture.nodes.find((node) => node.name === "n1").state === "down");
    } finally {
      hung.kill("SIGCONT");
    }
    await shows(page, () => window.kvorum.scene.picture.nodes.every((node) => node.state === "up"));
    await close();
  });

  it("says that an address cannot be reached, though the page's own policy keeps it from asking", async () => {
    const tab = await open(stand.browser, `http://${nodes[0].admin}/?live=127.0.0.1:1`, { allow: /Content Security Policy|Content-Security-Policy|ERR_|Refused|WebSocket/i });
    await shows(tab.page, () => window.kvorum.scene.trouble?.code === "unreachable");
    await tab.close();
  });

  it("lets no page of another origin read, and that page says so", async () => {
    const { admin } = nodes[0];
    const tab = await open(stand.browser, `${stand.site.page}?live=${admin}`, { allow: /WebSocket|CORS|ERR_|Failed to/i });
    await shows(tab.page, () => window.kvorum.scene.live?.status === "unreachable");
    assert.equal((await sceneOf(tab.page)).trouble.code, "unreachable");
    const link = tab.page.getByRole("link", { name: `Open ${admin}` });
    assert.equal(await link.getAttribute("href"), `http://${admin}/`);
    await tab.close();
  });
});

describe("a node whose disk is full", { timeout: HANG_MS }, () => {
  matrix({ long: ["8M"] }, (size) => `is shown with the words of its status, and its refused writes as failing: a disk of ${size}`, async (size) => {
    const node = new Node("alone", folder, await freePorts(3), null, ["--disk-max", size]);
    nodes.push(node);
    node.start();
    await node.knowsAll(1);
    const { page, close } = await open(stand.browser, `http://${node.admin}/?live=${node.admin}`, { before: (page) => withDist(page, `http://${node.admin}`) });
    await page.locator("[data-health]", { hasText: /Healthy|Degraded/ }).waitFor();
    let isWriting = true;
    const writing = (async () => {
      for (let number = 0; isWriting; number++) await (await node.put(`large:${number}`, randomBytes(100_000))).text();
    })();
    try {
      await page.locator("[data-health=noWrites]").waitFor();
      await page.locator("[data-rate]", { hasText: "fail each second" }).waitFor();
    } finally {
      isWriting = false;
      await writing;
    }
    const { message, next_step } = (await node.status()).problems.find(({ code }) => code === "disk-full");
    await page.locator("[data-problem=disk-full]", { hasText: message }).filter({ hasText: next_step.replaceAll("`", "") }).waitFor();
    assert.deepEqual(await violations(page), []);
    await close();
  });
});
