/** Types into the console of a simulated cluster, and into that of a real node. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe } from "node:test";
import { setTimeout as after_ms } from "node:timers/promises";
import { it, matrix } from "../../../wasm/npm/test/matrix.mjs";
import { Node } from "./cluster.mjs";
import { FORMED_US, HANG_MS, NODE_FLAGS, PATIENCE_MS, act, crowded, fixture, open, tabOf, violations, withDist, withPatience } from "./harness.mjs";
import { freePorts } from "./ports.mjs";

const stand = fixture({ flags: NODE_FLAGS });
const MARKUP = "<img src=x onerror=alert(1)>";

/** @param {import("playwright-core").Page} page */
function consoleOf(page) {
  const field = page.locator("[data-console] textarea");
  const last = page.locator("[data-entry]").last();
  const reaches = (state) => page.locator(`[data-console=${state}]`).waitFor();
  const type = async (text, state = "idle") => {
    await field.fill(text);
    await field.press("Enter");
    await reaches(state);
  };
  const reply = async (text) => {
    await type(text);
    return last.locator("[data-reply]").innerText();
  };
  const click = (name) => page.getByRole("button", { name, exact: true }).click();
  return { field, last, reaches, type, reply, click };
}

/** A list, a transaction and a cancelled pop, which look the same in both consoles. Ends in database 1. */
async function useList(page, isSimulated = false) {
  const { field, last, reaches, type, reply, click } = consoleOf(page);
  await field.pressSequentially("rpu");
  await field.press("Tab");
  assert.equal(await page.locator("#console-hint").innerText(), "RPUSH key element [element ...]");
  if (isSimulated) {
    await type(`RPUSH jobs "${MARKUP}"`);
    await click("Run it in database 1");
    await last.getByText("(integer) 1").waitFor();
  } else {
    assert.match(await reply(`RPUSH jobs "${MARKUP}"`), /NOAPSAFE/);
    await click("Switch to database 1");
    assert.equal(await reply(await field.inputValue()), "(integer) 1");
  }
  assert.equal(await reply('MULTI\nRPUSH jobs "서울\\xff"\nLRANGE jobs 0 -1'), "QUEUED");
  assert.match(await page.locator("#console-prompt").innerText(), /\[1\]\(TX\)>$/);
  assert.equal(await reply("exec"), `1) (integer) 2\n2) 1) "${MARKUP}"\n   2) "서울\\xff"`);
  assert.equal(await page.locator("img[src=x]").count(), 0);
  await type("BLPOP nothing 0", "blocked");
  await field.press("Control+c");
  await reaches("idle");
  assert.equal(await last.getAttribute("data-entry"), "unknown");
  assert.equal(await reply("LLEN jobs"), "(integer) 2");
  assert.deepEqual(await violations(page), []);
}

describe("the simulated console", { timeout: HANG_MS }, () => {
  it("runs commands through a chosen node, and shows their way", async () => {
    const { page, close } = await open(stand.browser, stand.site.page);
    const { type, click } = consoleOf(page);
    await act(page, "setSlowMotion", false);
    await click("Console");
    await useList(page, true);
    await page.getByRole("heading", { name: "jobs", exact: true }).waitFor();
    await click("Request");
    await page.getByRole("heading", { name: "LLEN jobs" }).waitFor();
    await type("BLPOP mail 0", "blocked");
    await page.locator("[data-console] select").selectOption("c");
    await type("LPUSH mail hello");
    await page.locator("[data-entry=done]", { hasText: /BLPOP mail 0.*2\) "hello"/s }).waitFor();
    await close();
  });

  it("takes a student's first tries in the plain playground, whose other controls are one click away", async () => {
    const { page, close } = await open(stand.browser, `${stand.site.page}?play`, { isNew: true, width: 1280, height: 800 });
    const { last, type, reply, click } = consoleOf(page);
    await act(page, "setSlowMotion", false);
    await page.waitForFunction((us) => window.kvorum.scene.nowUs >= us, FORMED_US);
    await page.locator("[data-fault=halves]").waitFor();
    assert.equal(await page.locator("[data-digest], [data-meaning], [data-verdict], .lanes").count(), 0);
    assert.deepEqual([...(await crowded(page)), ...(await violations(page))], []);
    await click("Console");
    assert.deepEqual([await reply("put cart:42 milk"), await reply("get cart:42")], ["OK", '"milk"']);
    await type("LPUSH jobs a b\nLMOVE jobs working LEFT RIGHT");
    await last.filter({ hasText: "LMOVE" }).getByRole("button", { name: "Run it in database 1" }).click();
    await last.getByText('"b"').waitFor();
    assert.equal(await reply("LMOVE jobs working LEFT RIGHT"), '"a"');
    await click("All controls");
    await page.locator("[data-digest]").waitFor();
    await close();
  });

  matrix({ short: [], long: [320, 390] }, (width) => `works by touch, in Korean, at ${width} px`, async (width) => {
    const { page, close } = await open(stand.browser, stand.site.page, { width, height: 844, language: "ko", theme: "light", context: { hasTouch: true } });
    const { field, last, click } = consoleOf(page);
    await act(page, "setSlowMotion", false);
    await page.getByRole("tab", { name: "콘솔" }).tap();
    for (const name of ["put cart:42 milk", "실행", "이전 명령"]) await click(name);
    await last.getByText("OK").waitFor();
    assert.equal(await field.inputValue(), "put cart:42 milk");
    assert.deepEqual([await violations(page), await crowded(page)], [[], []]);
    await close();
  });
});

describe("the live console", { timeout: HANG_MS }, () => {
  let node;
  const redis = (...words) => execFileSync("redis-cli", ["-p", node.listen.split(":")[1], "-n", "1", ...words], { encoding: "utf8" }).trim();

  before(async () => {
    node = new Node("one", await mkdtemp(join(tmpdir(), "kvorum-console-")), await freePorts(3), null);
    node.start();
    await node.knowsAll(1);
    for (const deadline = Date.now() + PATIENCE_MS; redis("set", "kept", "1") !== "OK"; await after_ms(50)) assert(Date.now() < deadline, node.words);
  });
  after(async () => {
    await node.stop();
    await rm(node.folder, { recursive: true, force: true });
  });

  async function visit(options = {}) {
    const origin = `http://${node.admin}`;
    const tab = await tabOf(stand.browser, { ...options, before: (page) => Promise.all([withPatience(page), withDist(page, origin)]) });
    await tab.page.goto(`${origin}/overview.html#console`);
    return { ...tab, ...consoleOf(tab.page) };
  }

  it("runs commands, waits for other clients, and tells of a lost transaction", async () => {
    const { page, close, last, type, reply, click } = await visit();
    await useList(page);
    await type("BLPOP mail 0", "blocked");
    redis("lpush", "mail", "hello");
    await last.getByText('2) "hello"').waitFor();
    await type("SUBSCRIBE news", "subscribed");
    redis("publish", "news", "extra");
    await last.getByText('3) "extra"').waitFor();
    await click("Cancel");
    const id = (await reply("CLIENT ID")).split(" ")[1];
    await type("MULTI");
    redis("client", "kill", "id", id);
    await last.getByText("the transaction is discarded").waitFor();
    assert.equal(await reply("LLEN jobs"), "(integer) 2");
    await close();
  });

  it("asks before each flush, however it is written", async () => {
    const { page, close, field, reaches, type, reply, click } = await visit();
    await type('SELECT 1\n"\\x66lushAll" async\nDEL kept', "FLUSHALL");
    assert.deepEqual(await violations(page), []);
    await page.keyboard.press("Enter");
    await reaches("idle");
    await type("MULTI\nflushdb", "FLUSHDB");
    assert.match(await page.getByRole("alertdialog").innerText(), /all keys of database 1/);
    await click("Keep the keys");
    assert.equal(await reply("EXEC"), "(empty array)");
    for (const key of ["ArrowUp", "ArrowUp", "Enter"]) await field.press(key);
    await reaches("FLUSHDB");
    assert.equal(redis("get", "kept"), "1");
    await click("Delete all keys");
    await reaches("idle");
    assert.equal(redis("get", "kept"), "");
    await close();
  });

  it("has the rights of its user, keeps no password, and tells unknown from not done", async () => {
    redis("acl", "setuser", "root", "on", ">hunter2", "~*", "+@all");
    redis("acl", "setuser", "ann", "on", ">pw", "~user:*", "+get");
    redis("acl", "setuser", "default", "off");
    const { page, close, field, last, reaches, type, reply, click } = await visit({ context: { httpCredentials: { username: "ann", password: "pw" } }, allow: /40[13]|ERR_CONNECTION|WebSocket/ });
    assert.equal(await reply("GET user:1"), "(nil)");
    for (const line of ["GET other", "SET user:1 x"]) assert.match(await reply(line), /^\(error\) NOPERM/);
    assert.equal(await reply("AUTH root hunter2"), "OK");
    assert.doesNotMatch(await page.evaluate(() => JSON.stringify([document.body.innerText, sessionStorage, localStorage])), /hunter2/);
    await click("Previous command");
    assert.equal(await field.inputValue(), "SET user:1 x");
    await type("SELECT 1\nBLPOP nothing 0", "blocked");
    await node.stop();
    await reaches("idle");
    await page.locator("[data-entry=unknown]", { hasText: "BLPOP" }).waitFor();
    await type("GET user:1");
    assert.match(await last.innerText(), /Not done\. The node does not answer/);
    await close();
  });
});
