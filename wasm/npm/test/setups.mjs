/**
 * The packed tarball in a fresh project, with the tools that apps are made with: it works, or its error says what to do, and then
 * that works. The tools are those of `setups/package-lock.json`.
 *
 *   node test/setups.mjs kvorum-0.1.0.tgz
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { extname, join, resolve } from "node:path";
import process from "node:process";
import { after, test } from "node:test";
import { pathToFileURL } from "node:url";
import { chromium } from "playwright-core";
import { PATIENCE_MS, QUIET, executable } from "./chromium.mjs";

const [tarball] = process.argv.slice(2).map((path) => resolve(path));
assert.ok(tarball, "usage: node test/setups.mjs TARBALL");

const project = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "kvorum-setups-")));
const run = (program, ...words) => execFileSync(program, words, { cwd: project, encoding: "utf8" });
for (const file of ["package.json", "package-lock.json"]) fs.copyFileSync(new URL(`setups/${file}`, import.meta.url), join(project, file));
run("npm", "ci", "--silent", "--prefer-offline", "--no-audit", "--no-fund");
run("npm", "install", "--silent", "--prefer-offline", "--no-audit", "--no-fund", tarball);
const tool = (name) => import(pathToFileURL(createRequire(join(project, "package.json")).resolve(name)).href);

const browser = await chromium.launchPersistentContext(join(project, "profile"), { executablePath: executable(), headless: true, args: QUIET });
browser.setDefaultTimeout(PATIENCE_MS);
after(async () => {
  await browser.close();
  fs.rmSync(project, { recursive: true, force: true, maxRetries: 20 });
});

const WORKS = { opfs: "works", memory: "works" };

/** Writes an app into a folder of its own. It tries both storages of a page, with these options. */
function appIn(name, { from = "kvorum", options = {}, script = "main.js" } = {}) {
  const folder = join(project, name);
  fs.mkdirSync(folder);
  fs.writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
  fs.writeFileSync(join(folder, "index.html"), `<!doctype html><title>app</title><script type="module" src="/${script}"></script>`);
  const main = `import { Store } from ${JSON.stringify(from)};
    async function attempt(storage) {
      const store = await Store.open({ name: ${JSON.stringify(name)}, storage, valueEncoding: "utf8", ...${JSON.stringify(options)}[storage] });
      await store.put("it", "works");
      return store.get("it").finally(() => store.close());
    }
    const told = (storage) => attempt(storage).catch((error) => error.code + " " + error.message);
    told("opfs").then(async (opfs) => (globalThis.result = { opfs, memory: await told("memory") }));`;
  fs.writeFileSync(join(folder, "main.js"), main);
  return folder;
}

async function resultAt(address) {
  const page = await browser.newPage();
  try {
    await page.goto(address);
    const { opfs, memory } = await (await page.waitForFunction(() => globalThis.result)).jsonValue();
    // Also an open that failed leaves no lock behind.
    for (const end = performance.now() + PATIENCE_MS; await page.evaluate(async () => (await navigator.locks.query()).held.length); ) {
      assert.ok(performance.now() < end, "a lock stays held");
    }
    return { opfs, memory };
  } finally {
    await page.close();
  }
}

/** Serves a folder to any origin, until the test ends. */
async function served(context, folder) {
  const TYPES = { ".js": "text/javascript", ".wasm": "application/wasm", ".html": "text/html" };
  const server = createServer((request, response) => {
    const file = join(folder, request.url === "/" ? "index.html" : new URL(request.url, "http://localhost").pathname);
    fs.readFile(file, (error, body) => response.writeHead(error ? 404 : 200, { "content-type": TYPES[extname(file)] ?? "text/plain", "access-control-allow-origin": "*" }).end(body));
  });
  await new Promise((done) => server.listen(0, "127.0.0.1", done));
  context.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

/** The app under the dev server of a Vite. */
async function underDevServer(vite, name, config = {}) {
  const { createServer: createDevServer } = await tool(vite);
  const root = appIn(name);
  const server = await createDevServer({ root, configFile: false, logLevel: "silent", server: { host: "127.0.0.1", port: 0, fs: { allow: [project] } }, ...config });
  try {
    await server.listen();
    return await resultAt(server.resolvedUrls.local[0]);
  } finally {
    await server.close();
  }
}

for (const [version, vite] of [[7, "vite7"], [8, "vite"]]) {
  test(`Vite ${version}: a build works`, async (context) => {
    const root = appIn(`build-${version}`);
    await (await tool(vite)).build({ root, configFile: false, logLevel: "warn" });
    assert.deepEqual(await resultAt(await served(context, join(root, "dist"))), WORKS);
  });
}

test("Vite 8: the dev server works", async () => {
  assert.deepEqual(await underDevServer("vite", "dev-8"), WORKS);
});

test("Vite 7: under the dev server the error names the setting, and with that it works", async () => {
  for (const told of Object.values(await underDevServer("vite7", "dev-7"))) assert.match(told, /^LOAD_FAILED .*optimizeDeps: \{ exclude: \["kvorum"\] \}/);
  assert.deepEqual(await underDevServer("vite7", "dev-7-excluded", { optimizeDeps: { exclude: ["kvorum"] } }), WORKS);
});

for (const format of ["esm", "iife"]) {
  test(`esbuild, ${format}: the error names the options, and with those it works`, async (context) => {
    const { build } = await tool("esbuild");
    const bundled = async (name, options) => {
      const root = appIn(name, { options, script: "bundle.js" });
      await build({ entryPoints: [join(root, "main.js")], outfile: join(root, "bundle.js"), bundle: true, format, logLevel: "error" });
      fs.cpSync(join(project, "node_modules/kvorum"), join(root, "kvorum"), { recursive: true });
      return resultAt(await served(context, root));
    };
    for (const told of Object.values(await bundled(`plain-${format}`))) assert.match(told, /^LOAD_FAILED .*With esbuild, serve a copy .*`worker`.*`wasm`/);
    assert.deepEqual(await bundled(`told-${format}`, { opfs: { worker: "/kvorum/lib/worker.js" }, memory: { wasm: "/kvorum/dist/kvorum.wasm" } }), WORKS);
  });
}

test("an import from another origin works", async (context) => {
  const cdn = await served(context, join(project, "node_modules"));
  assert.deepEqual(await resultAt(await served(context, appIn("cdn", { from: `${cdn}/kvorum/index.js` }))), WORKS);
});

test("Vitest with jsdom works", () => {
  const spec = `import { Store } from "kvorum";
    import { expect, test } from "vitest";
    test.each(["memory", "auto"])("%s", async (storage) => {
      expect(document.title).toBe("");
      const store = await Store.open({ name: "tested", storage, valueEncoding: "bytes" });
      await store.putMany([["a", "b"], [new TextEncoder().encode("c"), new Uint8Array([1])], [Buffer.from("d"), "e".repeat(1000)]]);
      expect([...(await store.get("a")), ...(await store.get("c")), await store.count()]).toEqual([98, 1, 3]);
      await store.close();
    });`;
  fs.writeFileSync(join(project, "store.spec.js"), spec);
  const words = ["run", "store.spec.js", "--environment=jsdom", `--testTimeout=${PATIENCE_MS}`, "--reporter=json"];
  run(process.execPath, "node_modules/vitest/vitest.mjs", ...words, "--outputFile=report.json");
  assert.equal(JSON.parse(fs.readFileSync(join(project, "report.json"), "utf8")).numPassedTests, 2);
});
