/**
 * The pictures in docs/screenshots, of the built page and of real processes: `make screenshots`. What they show is the same
 * every time (seed, actions and virtual times are), but for the live ones.
 */
import { execFile } from "node:child_process";
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { openLive, startNodes, threeNodes } from "./e2e/cluster.mjs";
import { act, launch, open, pass, passUntil, sceneOf, send, serve, shows, tabOf } from "./e2e/harness.mjs";
import { startLoad } from "./e2e/skewed-load.mjs";
import { takeFirstScreen } from "./first-screen-pictures.mjs";

const OUT = fileURLToPath(new URL("../../docs/screenshots/", import.meta.url));
const KEY = "city:KR:Seoul";
/** By then nodes have met; and so long after a cut both sides know of it. */
const [FORMED_US, CUT_US] = [2_000_000, 4_000_000];

const ownersOf = (scene) => scene.picture.owners[scene.keyPicture.partition];

/**
 * Both sides of a cut have written, it has healed, an owner is Down, and a put is under way: the moment that the design
 * shows, as it comes about with real nodes.
 */
async function moment(page) {
  await act(page, "pause");
  await shows(page, () => !window.kvorum.scene.isPlaying);
  await send(page, { verb: "put", key: KEY, value: "9386034", through: 0 });
  for (const [index, city] of ["Busan", "Daegu", "Incheon", "Gwangju", "Daejeon", "Ulsan"].entries()) {
    await send(page, { verb: index % 3 === 2 ? "get" : "put", key: `city:KR:${city}`, value: String(1_000_000 + index), through: index % 5 });
    await pass(page, 300_000);
  }
  await act(page, "selectKey", KEY);
  await shows(page, (key) => window.kvorum.scene.keyPicture?.key === key, KEY);
  const owners = ownersOf(await sceneOf(page));
  const others = [0, 1, 2, 3, 4].filter((node) => !owners.includes(node));
  const [first, second, third] = owners;
  await act(page, "crashOrRevive", second);
  await passUntil(page, (now) => now.picture.nodes[second].state === "down", { sliceUs: 100_000, what: "an owner is Down" });
  await act(page, "cutHalves", [first, others[0]], [third, second, others[1]]);
  await passUntil(page, (now) => now.picture.nodes.every((node) => node.state === "down"), { sliceUs: 100_000, what: "each side takes the other for Down" });
  await send(page, { verb: "put", key: KEY, value: "9386034", through: first });
  await send(page, { verb: "put", key: KEY, value: "9411260", through: third });
  await act(page, "healAll");
  await passUntil(page, (now) => now.keyPicture.siblings.length === 2 && now.picture.nodes.every((node, place) => node.state === (place === second ? "down" : "up")), { sliceUs: 200_000, what: "both values meet" });
  await pass(page, 1_500_000);
  await act(page, "slow", third, 40);
  await act(page, "selectNode", first);
  await act(page, "setSpeed", 0.1);
}

/** A request that is caught in the midst of it. */
async function caught(page, draft, isReached, what) {
  const before = (await sceneOf(page)).requests.length;
  await act(page, "setDraft", { key: KEY, r: null, w: null, ...draft });
  await act(page, "send");
  await shows(page, (before) => window.kvorum.scene.requests.length > before, before);
  return passUntil(page, isReached, { sliceUs: 200, what });
}

const VIEWS = [
  { name: "cluster-light", theme: "light" },
  { name: "request-dark", theme: "dark", view: "request" },
];

/** Lessons whose question has just been answered by the cluster. */
const LESSONS = [
  { name: "lesson-dark", lesson: "cap", theme: "dark" },
  { name: "hash-tree-dark", lesson: "repair", step: 1, theme: "dark" },
];

/** A cut of both clusters: W 2 accepts the write, W 3 refuses it. */
const TWO = [{ name: "two-clusters-light", theme: "light" }];

async function apart(page) {
  await shows(page, (us) => window.kvorum.scene.nowUs > us, FORMED_US);
  await act(page, "compare", true);
  await shows(page, () => window.kvorum.scene.twin?.scene.picture?.nodes.length === 5);
  await page.evaluate(() => window.kvorum.scene.twin.actions.setKeyspace({ w: 3 }));
  await act(page, "cutHalves", [0, 1], [2, 3, 4]);
  const { nowUs } = await sceneOf(page);
  await shows(page, (us) => Math.min(window.kvorum.scene.nowUs, window.kvorum.scene.twin.scene.nowUs) > us, nowUs + CUT_US);
  await act(page, "send");
  await shows(page, () => [window.kvorum.scene, window.kvorum.scene.twin.scene].every(({ requests }) => ["done", "notDone"].includes(requests.at(-1)?.outcome)));
}

const LIVE = [
  { name: "live-light", theme: "light", motion: "no-preference" },
];

/** An import runs through the ring; one node has been Down and is back. */
async function live(browser, shots) {
  const folder = await mkdtemp(join(tmpdir(), "kvorum-pictures-"));
  const nodes = await threeNodes(folder);
  try {
    await nodes[0].put(KEY, "9411260");
    const tabs = [];
    for (const { name, ...options } of shots) tabs.push({ name, ...(await openLive(browser, nodes[0], options)) });
    await nodes[2].stop();
    for (const { page } of tabs) await shows(page, () => window.kvorum.scene.picture.nodes[2].state === "down");
    nodes[2].start();
    for (const { page } of tabs) {
      await shows(page, () => window.kvorum.scene.picture.nodes[2].state === "up" && window.kvorum.scene.live.lastDown?.backAfterMs !== null);
      await act(page, "selectKey", KEY);
      await act(page, "selectNode", 1);
      await shows(page, () => window.kvorum.scene.keyPicture?.copies.length === 3 && window.kvorum.scene.nodePicture !== null);
    }
    const rows = Array.from({ length: 400_000 }, (_, index) => ({ key: `city:${String(index)}`, name: `city number ${String(index)}` }));
    const { sent } = await nodes[0].import(rows);
    for (const { name, page, close } of tabs) {
      await shows(page, () => window.kvorum.scene.live.heat.length > 100);
      await page.waitForTimeout(1_000);
      await page.screenshot({ path: join(OUT, `${name}.png`) });
      console.log(name);
      // What it complained of was the node that was stopped.
      await close().catch(() => undefined);
    }
    await sent;
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(folder, { recursive: true, force: true });
  }
}

const OVERVIEW = [
  { name: "overview-light", theme: "light", width: 1280, height: 720 },
  { name: "keys-dark", theme: "dark", width: 1280, height: 720, hash: "#keys" },
];

/** Clients have worked for some minutes, and one node has just been killed. */
async function overview(browser, shots) {
  const folder = await mkdtemp(join(tmpdir(), "kvorum-pictures-"));
  const nodes = await threeNodes(folder, ["--slowlog-log-slower-than", "30000", "--slowlog-max-len", "2", "--disk-max", "20G"]);
  const run = (program, ...words) => promisify(execFile)(program, ["-p", nodes[0].listen.split(":")[1], ...words]);
  try {
    await run("redis-cli", "-n", "1", "hset", "user:42", "name", "Ann", "city", "Seoul", "plan", "team");
    await run("redis-cli", "-n", "1", "expire", "user:42", "86400");
    for (const until = Date.now() + 150_000; Date.now() < until; ) {
      const clients = String(1 + (Math.floor(Date.now() / 30_000) % 3));
      await run("redis-benchmark", "-q", "-c", clients, "-n", "1000", "-r", "100000", "-t", "set,get");
      await run("redis-benchmark", "-q", "-c", "1", "-n", "100", "-r", "5", "--dbnum", "1", "lpush", "jobs:__rand_int__", "resize");
      await run("redis-cli", "-n", "1", "-r", "100", "hget", "user:42", "name");
    }
    await nodes[2].stop();
    for (const { name, hash = "", ...options } of shots) {
      const { page, close } = await tabOf(browser, options);
      await page.goto(`http://${nodes[0].admin}/overview.html${hash}`);
      if (hash === "") {
        await page.locator("[data-problem=member-down]").waitFor();
      } else {
        await page.getByRole("combobox", { name: "Database" }).selectOption("1");
        await page.locator("[data-found]").getByRole("link", { name: "user:42" }).click();
      }
      await page.waitForTimeout(1_500);
      await page.screenshot({ path: join(OUT, `${name}.png`) });
      await close();
      console.log(name);
    }
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(folder, { recursive: true, force: true });
  }
}

const LOAD = [{ name: "load-light", theme: "light", width: 1280, height: 720 }];

/** Five nodes have served an uneven load for some minutes, and its hottest partition is open. */
async function load(browser, [{ name, ...options }]) {
  const folder = await mkdtemp(join(tmpdir(), "kvorum-pictures-"));
  const nodes = await startNodes(5, folder, ["--mode", "strong"]);
  const endLoad = startLoad(nodes, 0, 1_290);
  try {
    const { page, close } = await tabOf(browser, options);
    await page.waitForTimeout(200_000);
    await page.goto(`http://${nodes[0].admin}/overview.html#load`);
    await page.locator("[data-heat] tbody a").first().click();
    await page.waitForTimeout(1_500);
    await page.screenshot({ path: join(OUT, `${name}.png`) });
    await close();
    console.log(name);
  } finally {
    await endLoad();
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(folder, { recursive: true, force: true });
  }
}

const wanted = process.argv.slice(2);
const chosen = (shots) => shots.filter((one) => wanted.length === 0 || wanted.includes(one.name));
await mkdir(OUT, { recursive: true });
const browser = await launch();
const site = await serve();
try {
  if (chosen([{ name: "first-screen" }]).length > 0) await takeFirstScreen(browser, site);
  for (const { name, view, ...options } of chosen(VIEWS)) {
    const { page, close } = await open(browser, site.page, options);
    await moment(page);
    const hasVotes = (now) => now.requests.at(-1).votes.length >= 2;
    // A put would cover the siblings: only its own view shows one.
    await caught(page, view === "request" ? { verb: "put", value: "9411260", through: 1 } : { verb: "get", through: 1 }, hasVotes, "it has its votes");
    if (view === "request") {
      await pass(page, 120_000);
      await act(page, "setView", "request");
      await act(page, "follow", (await sceneOf(page)).requests.at(-1).number);
    }
    await page.waitForTimeout(500); // A frame of it, and what is loaded late.
    await page.screenshot({ path: join(OUT, `${name}.png`) });
    await close();
    console.log(name);
  }
  for (const { name, lesson, step = 0, ...options } of chosen(LESSONS)) {
    const { page, close } = await open(browser, `${site.page}#lesson=${lesson}`, options);
    await act(page, "setSlowMotion", false);
    for (let done = 0; done < step; done++) {
      await page.locator("[data-act=run]").click();
      await page.locator("[data-act=next]").click();
    }
    await page.locator("[data-act=run]").waitFor();
    if ((await page.getByRole("radio").count()) > 0) await page.getByRole("radio").first().check();
    await page.locator("[data-act=run]").click();
    await shows(page, () => window.kvorum.scene.lesson.phase === "answered");
    await page.waitForTimeout(500);
    await page.screenshot({ path: join(OUT, `${name}.png`) });
    await close();
    console.log(name);
  }
  for (const { name, ...options } of chosen(TWO)) {
    const { page, close } = await open(browser, site.page, options);
    await apart(page);
    await page.waitForTimeout(500);
    await page.screenshot({ path: join(OUT, `${name}.png`) });
    await close();
    console.log(name);
  }
  if (chosen(LIVE).length > 0) await live(browser, chosen(LIVE));
  if (chosen(OVERVIEW).length > 0) await overview(browser, chosen(OVERVIEW));
  if (chosen(LOAD).length > 0) await load(browser, LOAD);
} finally {
  await browser.close();
  await site.close();
}
