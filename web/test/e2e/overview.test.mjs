/** The Overview and the Keys view of real nodes. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtemp, rename, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe } from "node:test";
import { setTimeout as after_ms } from "node:timers/promises";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { Node, kvorum, threeNodes } from "./cluster.mjs";
import { HANG_MS, NODE_FLAGS, PATIENCE_MS, crowded, fixture, resize, tabOf, violations, withDist, withPatience } from "./harness.mjs";
import { freePorts } from "./ports.mjs";

const stand = fixture({ flags: NODE_FLAGS });
const MARKUP = "<img src=x onerror=alert(1)>";
let folder;
let nodes = [];

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "kvorum-overview-"));
  nodes = await threeNodes(folder, ["--disk-max", "16M", "--slowlog-log-slower-than", "0"]);
});
after(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  if (folder !== undefined) await rm(folder, { recursive: true, force: true });
});

function redis(...words) {
  return execFileSync("redis-cli", ["-p", nodes[0].listen.split(":")[1], ...words], { encoding: "utf8" });
}

/** faketime fails if a killed process has left a semaphore with its process number, so it is tried again under another. */
function faketimeLibrary() {
  try {
    const words = ["-m", "-f", "+0", "printenv", "LD_PRELOAD"];
    return execFileSync("faketime", words, { encoding: "utf8" }).trim();
  } catch (error) {
    if (!String(error.stderr).includes("_open: File exists")) throw error;
    return faketimeLibrary();
  }
}

async function visit(path, options = {}) {
  const origin = `http://${nodes[0].admin}`;
  const tab = await tabOf(stand.browser, { ...options, before: (page) => Promise.all([withPatience(page), withDist(page, origin)]) });
  await tab.page.goto(origin + path, { waitUntil: "commit" });
  return tab;
}

async function until(what, isSo) {
  const deadline = Date.now() + PATIENCE_MS;
  while (!(await isSo())) {
    assert(Date.now() < deadline, what);
    await after_ms(20);
  }
}

/** Waits until the node has a problem, and then until the page has it in the same words. Prints by how much the page was later. */
async function appears(page, code) {
  const problemOf = async () => (await nodes[0].status())?.problems.find((problem) => problem.code === code);
  await until(`the node reports ${code}`, problemOf);
  const since = Date.now();
  // Figures within the words may change.
  const bare = (text) => text.replace(/[\d.,`]+/g, "");
  await until(`the page shows ${code}`, async () => {
    const [problem, shown] = [await problemOf(), await page.locator(`[data-problem=${code}]`).allTextContents()];
    return problem !== undefined && shown.some((text) => [problem.message, problem.next_step].every((words) => bare(text).includes(bare(words))));
  });
  console.log(`${code} was on the page ${Date.now() - since} ms after it was in /status`);
}

const isHealthy = (page) => page.locator("[data-health=healthy]").waitFor();

describe("the Overview and the Keys view", { timeout: HANG_MS, concurrency: 1 }, () => {
  it("is the first view of a node, has the load from before it was opened, and leads to the ring and back", async () => {
    redis("-r", "50", "set", MARKUP, MARKUP);
    await until("a step has the commands", async () => (await (await fetch(`http://${nodes[0].admin}/history`)).json()).points.some(({ p99 }) => p99 !== null));
    const { page, close } = await visit("/", { isNew: true });
    await isHealthy(page);
    assert.equal(await page.locator("[data-member]").count(), 3);
    await page.locator("[data-member=n3]", { hasText: /n3\s*up\s*yes\s*–\s*\d+\.\d+\.\d+\s*1\s*[\d.]+ \w*B\s*[\d.]+ MiB\s*[\d.]+ MiB\s*[\d.]+ %\s*\d+/ }).waitFor();
    await page.locator('[data-database="0"]', { hasText: /^\s*0\s*1\s*–/ }).waitFor();
    await page.locator("[data-chart=time]", { hasText: /peak: [≤>] [\d.]+ m?s/ }).waitFor();
    await page.locator("[data-chart=requests]", { hasText: /peak: [1-9]/ }).waitFor();
    await page.locator("[data-chart=time] [data-axis=y]", { hasText: /^0≤ [\d.]+ ms/ }).waitFor();
    await page.locator("[data-slow]", { hasText: MARKUP }).waitFor();
    await page.getByRole("link", { name: "Cluster" }).click();
    await page.waitForFunction(() => window.kvorum?.scene.live?.status === "attached");
    await page.getByRole("link", { name: "Overview" }).click();
    await page.locator("[data-member=n1]").waitFor();
    await close();
  });

  it("is the first view also of a node whose status always takes 4 seconds", async () => {
    const origin = `http://${nodes[0].admin}`;
    const { page, close } = await tabOf(stand.browser, { isNew: true, before: (page) => withDist(page, origin) });
    await page.route(/\/status\?/, (route) => after_ms(4_000).then(() => route.continue()));
    await page.goto(origin, { waitUntil: "commit" });
    await page.locator("[data-member=n1]").waitFor();
    assert.equal(new URL(page.url()).pathname, "/overview.html");
    await close();
  });

  it("searches keys, and shows values, collections and owners as text, page by page", async () => {
    redis("set", "..", "서".repeat(6_000), "ex", "7200");
    redis("-n", "1", "hset", "user:1", ...Array.from({ length: 250 }, (_, index) => [`field ${index}`, MARKUP]).flat());
    const { page, close } = await visit("/overview.html#keys");
    const [found, key] = [page.locator("[data-found]"), page.locator("[data-key]")];
    await found.getByRole("link", { name: MARKUP }).click();
    await key.locator("[data-value]", { hasText: MARKUP }).waitFor();
    assert.equal(await key.locator("[data-owners] tbody tr").count(), 3);
    await found.getByRole("link", { name: "..", exact: true }).click();
    await key.filter({ hasText: /18,000 bytes.*UTC \(in (2 hours|1\d\d minutes)\)/s }).waitFor();
    await key.getByRole("button", { name: "Next page" }).click();
    await key.locator("[data-value]", { hasText: /^\s*서{539}\s*$/ }).waitFor();

    await page.getByRole("combobox", { name: "Database" }).selectOption("1");
    await page.getByRole("textbox").fill("user:*");
    await page.keyboard.press("Enter");
    await found.filter({ hasText: "1 key; the search is complete." }).getByRole("link", { name: "user:1" }).click();
    await key.filter({ hasText: /hash.*250 elements/s }).waitFor();
    assert.equal(await key.locator("[data-value] tr").count(), 100);
    await page.getByRole("textbox").fill("missing");
    await page.keyboard.press("Enter");
    await key.filter({ hasText: "This key has no value." }).waitFor();
    assert.equal(await page.locator("img").count(), 0);
    await close();
  });

  it("shows the consumer groups of a stream, and when the fields of a hash expire", async () => {
    ["1-1", "2-1"].forEach((id) => redis("-n", "1", "xadd", "orders", id, "item", "milk"));
    redis("-n", "1", "xgroup", "create", "orders", MARKUP, "0");
    redis("-n", "1", "xreadgroup", "group", MARKUP, "alice", "count", "1", "streams", "orders", ">");
    redis("-n", "1", "hset", "visit", "token", "abc", "name", "Ada");
    redis("-n", "1", "hexpire", "visit", "7200", "fields", "1", "token");
    const { page, close } = await visit("/overview.html#keys");
    await page.getByRole("combobox", { name: "Database" }).selectOption("1");
    await page.getByRole("textbox").fill("orders");
    await page.keyboard.press("Enter");
    await page.locator("[data-groups]").waitFor();
    assert.deepEqual(await page.locator("[data-groups] td").allInnerTexts(), [MARKUP, "1-1", "1", "1"]);
    await page.getByRole("textbox").fill("visit");
    await page.keyboard.press("Enter");
    await page.locator("[data-value] tr", { hasText: /token\s*abc.*UTC \(in (2 hours|1\d\d minutes)\)/s }).waitFor();
    await page.locator("[data-value] tr", { hasText: /name\s*Ada\s*never/i }).waitFor();
    assert.equal(await page.locator("img").count(), 0);
    await close();
  });

  matrix({ short: [["en", "dark"]], long: [["ko", "light"]] }, ([language]) => `passes axe, and no words overlap at three sizes: ${language}`, async ([language, theme]) => {
    redis("set", "k".repeat(300), "v".repeat(3_000));
    const { page, close } = await visit("/overview.html", { language, theme });
    const check = async () => {
      for (const [width, height] of [[1440, 900], [900, 650], [360, 640]]) {
        await resize(page, width, height);
        assert.deepEqual([...(await crowded(page)), ...(await violations(page))], []);
      }
    };
    await page.locator("[data-chart=time]").waitFor();
    await page.locator("[data-slow] table").waitFor();
    await check();
    await page.locator("a[href='#keys']").click();
    await page.locator("[data-found]").getByRole("link", { name: "kkkk" }).click();
    await page.locator("[data-owners]").waitFor();
    await check();
    await close();
  });

  it("serves a user with +info alone, and names the right that another one lacks", async () => {
    const node = new Node("guarded", folder, await freePorts(3), null);
    node.start();
    try {
      await node.knowsAll(1);
      const acl = (...rules) => execFileSync("redis-cli", ["-p", node.listen.split(":")[1], "acl", "setuser", ...rules]);
      acl("root", "on", ">pw", "~*", "+@all");
      acl("monitor", "on", ">pw", "+info");
      acl("ann", "on", ">pw", "+get");
      acl("default", "off");
      for (const [username, overview] of [["monitor", "[data-member=guarded]"], ["ann", "[data-failure=forbidden]:has-text(\"'info'\")"]]) {
        const { page, close } = await tabOf(stand.browser, { context: { httpCredentials: { username, password: "pw" } }, allow: /40[13]/, before: withPatience });
        await page.goto(`http://${node.admin}/`, { waitUntil: "commit" });
        await page.locator(overview).waitFor();
        await page.getByRole("link", { name: "Keys" }).click();
        await page.locator("[data-found] [data-failure=forbidden]", { hasText: "'scan'" }).waitFor();
        await close();
      }
    } finally {
      await node.stop();
    }
  });

  it("shows a lost quorum until it is over, and claims nothing while its node is silent", async () => {
    const { page, close } = await visit("/overview.html", { allow: /ERR_|Failed to/ });
    await isHealthy(page);
    await Promise.all(nodes.slice(1).map((node) => node.stop()));
    await appears(page, "no-quorum");
    await page.locator("[data-health=notServing]").waitFor();
    await page.locator("[data-member=n2]", { hasText: /n2\s*(down|suspect, no answer)(\s*–){9}/ }).waitFor();
    await page.locator("[data-member=n1] [data-can-stop]", { hasText: /^no: ([\d,]+) of \1 partitions would be refused; the voters would lose/ }).waitFor();
    await page.locator("[data-missing]", { hasText: /already: n2.+n3\./ }).waitFor();
    await nodes[0].stop();
    await page.locator("[data-failure=silent]").waitFor();
    await page.getByRole("link", { name: "n2" }).waitFor();
    assert.equal(await page.locator("[data-member], [data-chart]").count(), 0);
    for (const node of nodes) node.start();
    await isHealthy(page);
    await close();
  });

  const FAULTS = {
    async "a wrong clock"(page) {
      const file = join(folder, "clock");
      const shift = (text) => writeFile(`${file}.next`, text).then(() => rename(`${file}.next`, file));
      await shift("+0\n");
      const library = faketimeLibrary();
      await nodes[2].stop();
      nodes[2].start({ LD_PRELOAD: library, FAKETIME_TIMESTAMP_FILE: file, FAKETIME_NO_CACHE: "1", FAKETIME_DONT_FAKE_MONOTONIC: "1" });
      await nodes[2].knowsAll(3);
      await shift("+1h\n");
      await appears(page, "clock");
      await shift("+0\n");
      await page.locator("[data-problem=clock]").first().waitFor({ state: "detached" });
    },
    async "a drain"(page) {
      const leaver = new Node("n4", folder, await freePorts(3), nodes[0]);
      nodes.push(leaver);
      leaver.start();
      await until("n4 has joined", async () => {
        const { nodes: members, moving } = await nodes[0].status();
        return members[3]?.replicas > 0 && moving === 0 && members.every(({ state, answers }) => state === "up" && answers);
      });
      const ask = async () => (await fetch(`http://${nodes[0].admin}/departure?name=n4&how=drain`, { method: "POST" })).json();
      await until("the drain begins", async () => (await ask()).is_under_way);
      // The drain waits for a member that stands still.
      nodes[2].process.kill("SIGSTOP");
      const since = Date.now();
      await page.locator("[data-moves]", { hasText: "n4 is leaving" }).getByRole("meter").first().waitFor();
      console.log(`the drain was on the page after ${Date.now() - since} ms`);
      await page.locator("[data-member=n4]", { hasText: "leaving" }).waitFor();
      nodes[2].process.kill("SIGCONT");
      await page.locator("[data-member=n4]").waitFor({ state: "detached" });
      await page.locator("[data-moves]").waitFor({ state: "detached" });
    },
    async "a full disk"(page) {
      let count = 0;
      await until("writes are refused", async () => (await nodes[0].put(`large:${count++}`, randomBytes(200_000))).status === 507);
      await appears(page, "disk-full");
      await until("keys are deleted", () => redis("flushdb").startsWith("OK"));
      for (const { admin } of nodes.slice(0, 3)) kvorum("compact", "--admin", admin);
      await page.locator("[data-problem=disk-full]").first().waitFor({ state: "detached" });
    },
  };
  matrix({ long: ["a drain", "a full disk", "a wrong clock"] }, (fault) => `shows ${fault} until it is over`, async (fault) => {
    const { page, close } = await visit("/overview.html");
    await page.locator("[data-member=n3]").waitFor();
    await FAULTS[fault](page);
    await close();
  });
});
