/** Finding, reading and changing keys in the Keys view of a real node. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe } from "node:test";
import { it } from "../../../wasm/npm/test/matrix.mjs";
import { Node } from "./cluster.mjs";
import { HANG_MS, NODE_FLAGS, crowded, fixture, tabOf, violations, withDist } from "./harness.mjs";
import { freePorts } from "./ports.mjs";

const stand = fixture({ flags: NODE_FLAGS });
let folder;
let node;

before(async () => {
  folder = await mkdtemp(join(tmpdir(), "kvorum-keys-"));
  node = new Node("n1", folder, await freePorts(3), null);
  node.start();
  await node.knowsAll(1);
});
after(async () => {
  await node?.stop();
  if (folder !== undefined) await rm(folder, { recursive: true, force: true });
});

function redis(database, ...lines) {
  return execFileSync("redis-cli", ["-p", node.listen.split(":")[1], "-n", String(database)], { input: lines.join("\n"), encoding: "utf8" }).trim();
}

async function visit(hash, options = {}) {
  const origin = `http://${node.admin}`;
  const { page, close } = await tabOf(stand.browser, { ...options, before: (page) => withDist(page, origin) });
  await page.goto(`${origin}/overview.html${hash}`);
  const sees = (part, hasText) => page.locator(`[data-${part}]`, { hasText }).waitFor();
  const press = (name) => page.getByRole("button", { name }).click();
  return { page, close, sees, press };
}

describe("the Keys view", { timeout: HANG_MS, concurrency: 1 }, () => {
  it("finds keys by prefix or pattern, beyond the first page of the scan, with type, size and expiry", async () => {
    const filling = Array.from({ length: 20 }, (_, line) => `mset ${Array.from({ length: 500 }, (_, index) => `other:${line}:${index} x`).join(" ")}`);
    redis(0, ...filling, "set user:1 hello ex 864000", "mset user:2 x a*b:1 x axb x list[0]:x x");
    const { page, close, sees, press } = await visit("#keys");
    await sees("found", /keys so far.*\d+ % searched/s);
    await press("Search further");
    await sees("found", /1,\d\d\d keys so far/);
    await press("other:7:");
    await page.locator("[data-found] tr:has([aria-expanded=true]) + tr", { hasText: /other:7:\d+\s*string/ }).waitFor();
    const finds = async (query, expected) => {
      await page.getByRole("textbox").fill(query);
      await page.keyboard.press("Enter");
      await sees("found", expected);
    };
    await finds("user", /^2 keys; the search is complete.*user:1\s*string\s*5 B\s*in 10 days/s);
    assert.equal(await page.locator("[data-key]").count(), 0);
    await finds("list[0]", /^1 key;.*list\[0\]:x/s);
    await finds("a*b", /^1 key;.*axb/s);
    await page.getByRole("link", { name: "as a prefix" }).click();
    await sees("found", /^1 key;.*a\*b:1/s);
    await page.goBack();
    await page.goBack();
    await sees("found", "list[0]:x");
    assert.equal(await page.getByRole("textbox").inputValue(), "list[0]");
    await close();
  });

  it("shows bytes, large JSON and streams readably, at addresses that survive Back and a reload", async () => {
    const entries = Array.from({ length: 101 }, (_, index) => `xadd events ${index + 1}-0 item milk count ${index + 1}`);
    redis(1, String.raw`set "session:\xff" "\x80\x04name\x00Ada"`, `set order '{"id":9007199254740993,"note":"${"x".repeat(20_000)}"}'`, ...entries);
    const { page, close, sees, press } = await visit("#keys?db=1");
    const open = (name) => page.locator("[data-found]").getByRole("link", { name }).click();
    const types = page.getByRole("combobox", { name: "Type" });
    await types.selectOption("stream");
    await sees("found", /^1 key;.*events/s);
    await types.selectOption("any");
    await sees("found", /^3 keys;.*events.*order.*session/s);
    await open("session:\\xff");
    await press("Hex");
    await sees("value", "80 04 6e");
    await open("order");
    await sees("value", /\{\n {2}"id": 9007199254740993,\n {2}"note": "x{20000}"\n\}/);
    await page.goBack();
    await sees("value", "Ada");
    await page.reload();
    await sees("value", String.raw`\x80\x04name\x00Ada`);
    await open("events");
    await sees("value", /^\s*101-0/);
    await press("Older entries");
    await sees("value", /^\s*1-0/);
    assert.deepEqual(await page.locator("[data-value] dt").allInnerTexts(), ["item", "count"]);
    assert.deepEqual(await page.locator("[data-value] dd").allInnerTexts(), ["milk", "1"]);
    await close();
  });

  it("sets and removes an expiry, and deletes a key only after a question, on a phone", async () => {
    const key = String.raw`"cart\xff"`;
    redis(0, `set ${key} other`, "select 1", `rpush ${key} milk`);
    const { page, close, sees, press } = await visit("#keys?db=1&q=cart&key=cart%FF", { width: 320, height: 844 });
    await sees("found", "1 key;");
    await press("Set expiry");
    await page.keyboard.type("1,5\n");
    await page.locator("input:invalid").selectText();
    await page.keyboard.type("240\n");
    await sees("found", "in 10 days");
    assert.equal(Math.round(Number(redis(1, `ttl ${key}`)) / 3_600), 240);
    await press("Remove expiry");
    await sees("found", "never");
    await press("Delete…");
    assert.deepEqual([...(await crowded(page)), ...(await violations(page))], []);
    await page.keyboard.press("Enter"); // The focus is on Cancel.
    await press("Delete…");
    assert.equal(redis(1, `ttl ${key}`), "-1");
    await press("Delete the key");
    await sees("outcome=done", "The key was deleted.");
    await sees("found", "0 keys;");
    assert.deepEqual([0, 1].map((database) => redis(database, `exists ${key}`)), ["1", "0"]);
    await close();
  });

  it("tells apart a refused change, one whose answer was lost, and one that found no key", async () => {
    redis(0, "set kept x", "acl setuser default -del");
    const { page, close, sees, press } = await visit("#keys?q=kept", { allow: /403|ERR_/ });
    const remove = () => press("Delete…").then(() => press("Delete the key"));
    await remove();
    await sees("outcome=notDone", "'del'");
    await page.route(/\/expiry\?/, (route) => route.fetch().then(() => route.abort()));
    await press("Set expiry");
    await press("Apply");
    await sees("outcome=unknown", "The outcome is unknown");
    await sees("key", "Remove expiry");
    redis(0, "acl setuser default +del", "del kept");
    await remove();
    await sees("outcome=unchanged", "already gone");
    await close();
  });
});
