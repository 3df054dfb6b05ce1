/**
 * A static host with the strict policy that the server has, a browser, and pages that are driven by virtual time: nothing
 * here sleeps, every wait is for something that the page itself says.
 */
import assert from "node:assert/strict";
import { readFile, stat } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { extname, join, normalize } from "node:path";
import { after, before } from "node:test";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { FEATURES_OFF, PATIENCE_MS, QUIET, executable } from "../../../wasm/npm/test/chromium.mjs";

export const DIST = fileURLToPath(new URL("../../dist/", import.meta.url));
export const PACKAGE = fileURLToPath(new URL("../../../wasm/npm/", import.meta.url));

export const POLICY = [
  "default-src 'self'",
  "script-src 'self' 'wasm-unsafe-eval'",
  "connect-src 'self' ws: http:",
  "style-src 'self' 'unsafe-inline'",
  "img-src 'self' data:",
].join("; ");

export const TYPES = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".wasm": "application/wasm",
  ".json": "application/json",
  ".png": "image/png",
  ".svg": "image/svg+xml",
  ".woff2": "font/woff2",
};

/** A fifth wider than the page's own. */
export const WIDE_FONT = createRequire(import.meta.url).resolve("@fontsource/dejavu-sans/files/dejavu-sans-latin-700-normal.woff2");

/** What a page gets where it asks for its font: that, a wider one, or nothing, so that the system's stands in. */
const FONTS = {
  own: (route) => route.continue(),
  wide: (route) => route.fulfill({ path: WIDE_FONT, contentType: TYPES[".woff2"] }),
  none: (route) => route.abort(),
};

export { PATIENCE_MS };
/** As long as a busy machine may need for a group of tests: who waits longer hangs. A page that works answers at once. */
export const HANG_MS = 1_200_000;

/** The page runs a new cluster to this moment by itself: nodes have met, and a put can be taken. */
export const FORMED_US = 1_500_000;

/** Browsers whose pixels nobody looks at: not those of screenshots and benchmarks. */
const unseen = new WeakSet();

/**
 * Serves folders by prefix. The page lies in a folder of its own, so that an absolute path in it is found out.
 * @param {Record<string, string>} folders
 * @param {number} port 0: any that is free.
 */
export async function serve(folders = { "/some/folder/": DIST, "/npm/": PACKAGE }, port = 0) {
  // A test that failed must not keep the process.
  const server = createServer((request, response) => {
    void answer(folders, request.url ?? "/", response);
  });
  await new Promise((resolve) => server.listen(port, "127.0.0.1", () => resolve(undefined)));
  server.unref();
  const address = server.address();
  assert(typeof address === "object" && address !== null);
  const origin = `http://127.0.0.1:${address.port}`;
  return {
    origin,
    port: address.port,
    page: `${origin}/some/folder/index.html`,
    close: () => new Promise((resolve) => {
      server.closeAllConnections();
      server.close(resolve);
    }),
  };
}

async function answer(folders, url, response) {
  const path = decodeURIComponent(new URL(url, "http://host").pathname).replace(/\/$/, "/index.html");
  const prefix = Object.keys(folders).find((one) => path.startsWith(one));
  const file = prefix === undefined ? null : normalize(join(folders[prefix], path.slice(prefix.length)));
  try {
    if (file === null || !file.startsWith(normalize(folders[prefix])) || !(await stat(file)).isFile()) throw new Error("no file");
    const bytes = await readFile(file);
    response.writeHead(200, {
      "content-type": TYPES[extname(file)] ?? "application/octet-stream",
      "content-security-policy": POLICY,
      "x-content-type-options": "nosniff",
    });
    response.end(bytes);
  } catch {
    response.writeHead(404, { "content-type": "text/plain" });
    response.end("not found");
  }
}

/**
 * A browser and the built page on a static host, for all tests of a file: what is in it is there once they begin.
 * @param {{ flags?: string[] }} [how] Flags of the browser beside the usual ones.
 * @returns {{ browser: import("playwright-core").Browser, site: Awaited<ReturnType<typeof serve>> }}
 */
export function fixture({ flags = [] } = {}) {
  /** @type {any} */
  const made = {};
  before(async () => {
    made.browser = await launch(...flags);
    unseen.add(made.browser);
    made.site = await serve();
  });
  after(async () => {
    await made.browser?.close();
    await made.site?.close();
  });
  return made;
}

export function launch(...more) {
  return chromium.launch({ executablePath: executable(), headless: true, args: [...QUIET, ...more] });
}

/**
 * Without a GPU, filling a window with pixels is most of what a frame costs. The page keeps its viewport, and is laid out, painted
 * and hit by the pointer as before. A corner of it must stay in the window, or Chromium gives it one frame a second.
 */
async function shrinkWindow(page) {
  if (!unseen.has(page.context().browser())) return;
  const session = await page.context().newCDPSession(page);
  const { windowId } = await session.send("Browser.getWindowForTarget");
  await session.send("Browser.setWindowBounds", { windowId, bounds: { width: 100, height: 200 } });
  await session.detach();
}

/** While a cluster plays, its worker makes 12 frames a second instead of 60. Virtual time keeps its pace. */
function calm(worker) {
  const patch = () => {
    const { setTimeout } = globalThis;
    globalThis.setTimeout = (then, ms) => setTimeout(then, ms > 0 ? Math.max(ms, 80) : ms);
  };
  // A worker that is gone already makes no frames.
  worker.evaluate(patch).catch(() => undefined);
}

/** Gives the page another viewport, and waits until it is laid out in it. */
export async function resize(page, width, height) {
  await page.setViewportSize({ width, height });
  await shrinkWindow(page);
  await drawn(page);
}

/**
 * An empty tab in a profile of its own. Unless `isNew`, it is that of somebody who has closed the lessons and asked for all controls.
 * @param {import("playwright-core").Browser} browser
 * @param {{ language?: string, theme?: string, width?: number, height?: number, motion?: "reduce" | "no-preference", allow?: RegExp, font?: keyof FONTS, isNew?: boolean,
 *   before?: (page: import("playwright-core").Page) => Promise<unknown> }} [options]
 */
export async function tabOf(browser, options = {}) {
  const { language = "en", theme = "dark", width = 1440, height = 900, motion = "reduce", font = "own", isNew = false } = options;
  const context = await browser.newContext({ viewport: { width, height }, reducedMotion: motion, ...options.context });
  context.setDefaultTimeout(PATIENCE_MS);
  await context.addInitScript(
    ([language, theme, lesson]) => {
      // Blank pages, and frames in other sites, have no storage.
      if (window !== window.top || location.protocol === "about:") return;
      if (lesson !== null) Object.assign(localStorage, { "kvorum.lesson": lesson, "kvorum.controls": "all" });
      localStorage.setItem("kvorum.language", language);
      localStorage.setItem("kvorum.theme", theme);
    },
    [language, theme, isNew ? null : "closed"],
  );
  const page = await context.newPage();
  await shrinkWindow(page);
  /** @type {string[]} */
  const complaints = [];
  page.on("pageerror", (error) => complaints.push(`error: ${error.stack ?? error.message}`));
  page.on("console", (message) => {
    // A node that is down or refuses the user fails /status, and the page says so.
    if (message.type() === "error" && !message.location().url.includes("/status")) complaints.push(message.text());
  });
  await options.before?.(page);
  if (font !== "own") await page.route("**/*.woff2", FONTS[font]);
  return {
    page,
    /** What the page complained of. */
    complaints: () => complaints.filter((text) => !(options.allow ?? /$^/).test(text)),
    close: async () => {
      await context.close();
      assert.deepEqual([...new Set(complaints)].filter((text) => !(options.allow ?? /$^/).test(text)), []);
    },
  };
}

/** Opens the page in such a tab, and waits until it shows something: a picture, or what is wrong. */
export async function open(browser, url, options = {}) {
  const tab = await tabOf(browser, options);
  const { page } = tab;
  // A lesson makes one move a frame.
  if (unseen.has(browser) && !url.includes("#lesson=")) page.on("worker", calm);
  await page.goto(url);
  await page.waitForFunction(() => window.kvorum !== undefined && !window.kvorum.scene.isLoading);
  // Its first picture is of nodes that have not met yet, and a quick test would send to those.
  if (url.endsWith("/index.html") && options.isNew !== true) await shows(page, (us) => window.kvorum.scene.trouble !== null || window.kvorum.scene.nowUs >= us, FORMED_US);
  await page.evaluate(() => document.fonts.ready);
  await drawn(page);
  return tab;
}

/** Two frames: what has changed its size is heard of in one, and what follows from it is drawn in the next. */
export function drawn(page) {
  return page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
}

/** What the page shows, as plain values. */
export async function sceneOf(page) {
  // As one text: Playwright passes an object value by value, at many times the cost.
  const text = await page.evaluate(() => {
    const scene = window.kvorum.scene;
    /** @type {Record<string, unknown>} */
    const copy = {};
    for (const name in scene) copy[name] = scene[name];
    return JSON.stringify(copy);
  });
  return JSON.parse(text);
}

/**
 * For `before` of `open`: the page calls `window.onPost`, if there is one, each time it has shown a post of its worker. So a test
 * sees every state, however briefly it lasts; one that polls sees fewer on a busy machine.
 */
export function withOnPost(page) {
  return page.addInitScript(() => {
    const { set } = Object.getOwnPropertyDescriptor(Worker.prototype, "onmessage");
    Object.defineProperty(Worker.prototype, "onmessage", {
      set(listener) {
        set.call(this, listener);
        this.addEventListener("message", () => window.onPost?.());
      },
    });
  });
}

/** For `before` of `open`: the page waits as long as a test for a node's status. After 3 seconds it would call the node silent. */
export function withPatience(page) {
  return page.addInitScript(() => {
    const { fetch } = window;
    window.fetch = (url, options) => fetch(url, String(url).includes("/status") ? { ...options, signal: null } : options);
  });
}

/** A binary that carries another page than `web/dist`, or none, is given this one: for work on the page alone. */
const IS_DIST_SERVED = process.env.KVORUM_PAGE === "dist";

/** Flags of a browser that opens a node's page. A page that is put in comes from no address, and such a one may not ask this machine. */
export const NODE_FLAGS = IS_DIST_SERVED ? [`--disable-features=${FEATURES_OFF.join(",")},LocalNetworkAccessChecks`] : [];

/** For `before` of `open`: with `KVORUM_PAGE=dist`, the page at this origin is the one in `web/dist`. */
export async function withDist(page, origin) {
  if (!IS_DIST_SERVED) return;
  const isPart = (url) => url.origin === origin && (["/", "/overview.html"].includes(url.pathname) || url.pathname.startsWith("/assets/"));
  await page.route(isPart, async (route) => {
    const file = new URL(route.request().url()).pathname.slice(1) || "index.html";
    const headers = { "content-type": TYPES[extname(file)] ?? "text/plain", "content-security-policy": POLICY };
    const body = await readFile(join(DIST, file));
    await route.fulfill({ headers, body: file === "index.html" ? String(body).replace("<head>", '<head><meta name="kvorum-node">') : body });
  });
}

/** Does one of the page's actions, by name. */
export function act(page, name, ...args) {
  return page.evaluate(([name, args]) => window.kvorum.actions[name](...args), [name, args]);
}

const AXE = createRequire(import.meta.url).resolve("axe-core/axe.min.js");

/** What axe has against the page, a line for each element. */
export async function violations(page) {
  if (await page.evaluate(() => window.axe === undefined)) await page.evaluate(await readFile(AXE, "utf8"));
  return page.evaluate(async () => {
    const { violations } = await window.axe.run(document, {
      runOnly: { type: "tag", values: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"] },
      // Otherwise it also works out a selector for each element that passes.
      resultTypes: ["violations"],
    });
    return violations.flatMap(({ id, nodes }) => nodes.map(({ target, failureSummary }) => `${id}: ${target.join(" ")} ${failureSummary}`));
  });
}

/** Words that can be seen and lie on others, or that the window cuts off: a line of each pair. */
export async function crowded(page) {
  await drawn(page);
  return page.evaluate(() => {
    const seen = [];
    const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    for (let node = walker.nextNode(); node !== null; node = walker.nextNode()) {
      const element = node.parentElement;
      const text = node.data.trim();
      if (text === "" || element.closest(".hidden-text, .measured, title, option") !== null || !element.checkVisibility({ opacityProperty: true, visibilityProperty: true })) continue;
      const size = parseFloat(getComputedStyle(element).fontSize);
      const scrollers = [];
      for (let one = element; one !== document.body; one = one.parentElement) {
        if (getComputedStyle(one).overflow !== "visible" && one.tagName !== "svg") scrollers.push(one.getBoundingClientRect());
      }
      const range = document.createRange();
      range.selectNodeContents(node);
      for (const line of range.getClientRects()) {
        // Of the height of a line, what its letters take up.
        const middle = (line.top + line.bottom) / 2;
        const left = Math.max(line.left, ...scrollers.map((box) => box.left));
        const right = Math.min(line.right, ...scrollers.map((box) => box.right));
        const top = Math.max(middle - size * 0.45, ...scrollers.map((box) => box.top));
        const bottom = Math.min(middle + size * 0.45, ...scrollers.map((box) => box.bottom));
        if (right - left > 1 && bottom - top > 1) seen.push({ node, text, left, right, top, bottom });
      }
    }
    const named = ({ text, left, right, top, bottom }) => `"${text}" (${[left, top, right, bottom].map(Math.round).join(" ")})`;
    const cut = seen.filter(({ left, right }) => left < -1 || right > innerWidth + 1).map((one) => `${named(one)} is cut off`);
    const over = seen.flatMap((one, index) =>
      seen
        .slice(index + 1)
        .filter((other) => other.node !== one.node && one.left < other.right - 1 && other.left < one.right - 1 && one.top < other.bottom - 1 && other.top < one.bottom - 1)
        .map((other) => `${named(one)} and ${named(other)}`),
    );
    return [...cut, ...over];
  });
}

/** Lets virtual time go by. */
export function pass(page, us) {
  return page.evaluate((us) => window.kvorum.run({ until: window.kvorum.scene.nowUs + us }), us);
}

/** Waits until the page shows something, without letting virtual time go by. */
export async function shows(page, isShown, arg) {
  await page.waitForFunction(isShown, arg, { polling: 20 });
}

/**
 * Lets virtual time go by, slice after slice, until the page shows what is awaited.
 * @param {import("playwright-core").Page} page
 * @param {(scene: any) => boolean} isReached
 * @param {{ sliceUs?: number, withinUs?: number, what: string }} how
 *   Two thousand slices are as many as can be looked at.
 */
export async function passUntil(page, isReached, { sliceUs = 5_000, withinUs = 2_000 * sliceUs, what }) {
  for (let passed = 0; passed <= withinUs; passed += sliceUs) {
    const scene = await sceneOf(page);
    if (isReached(scene)) return scene;
    if (scene.trouble !== null) assert.fail(`${what}: ${JSON.stringify(scene.trouble)}`);
    await pass(page, sliceUs);
  }
  const scene = await sceneOf(page);
  if (isReached(scene)) return scene;
  assert.fail(`after ${withinUs} µs still not: ${what}\n${JSON.stringify(summary(scene), null, 1)}`);
}

function summary(scene) {
  const { nowUs, events, requests, keyPicture, verdict, marks } = scene;
  return { nowUs, events, requests: requests.slice(-3), keyPicture, verdict, marks: marks.slice(-10), nodes: scene.picture?.nodes };
}

/** Sends one request and waits for its outcome, in virtual time. */
export async function send(page, draft) {
  const before = (await sceneOf(page)).requests.length;
  await act(page, "setDraft", { r: null, w: null, ...draft });
  await act(page, "send");
  await shows(page, (before) => window.kvorum.scene.requests.length > before, before);
  const scene = await passUntil(page, (now) => now.requests[before]?.outcome !== "running", {
    what: `${draft.verb} ${draft.key} through ${draft.through} ends`,
  });
  return scene.requests[before];
}
