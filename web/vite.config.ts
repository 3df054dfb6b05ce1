import { readFileSync, readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { svelte } from "@sveltejs/vite-plugin-svelte";
import type { Plugin } from "vite";
import { defineConfig } from "vitest/config";
import { withAddresses } from "./addresses.ts";

const path = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));

/** The font may be passed on with its licence only. */
const fontLicence: Plugin = {
  name: "font-licence",
  apply: "build",
  generateBundle() {
    const source = readFileSync(fileURLToPath(import.meta.resolve("@fontsource-variable/inter/LICENSE")));
    this.emitFile({ type: "asset", fileName: "assets/inter-LICENSE.txt", source });
  },
};

/** Puts the still picture of the first screen into the essay. Inline, it has the page's font and theme. */
const still: Plugin = {
  name: "still",
  transformIndexHtml: (html) => html.replace("<!-- still -->", () => readFileSync(path(`src/stills/${html.includes('<html lang="ko"') ? "ko" : "en"}.html`), "utf8")),
};

/** The image that other sites show with a link. Most of them need its absolute address, which `KVORUM_SITE` gives. */
function preview(site = ""): Plugin {
  if (site !== "" && !(/^https?:\/\//.test(site) && URL.canParse(site))) throw new Error(`KVORUM_SITE must be an address such as https://example.org/kvorum/, not "${site}"`);
  const file = "./assets/preview.png";
  const tags = [
    { property: "og:image", content: site === "" ? file : new URL(file, site.replace(/\/?$/, "/")).href },
    { property: "og:image:width", content: "1200" },
    { property: "og:image:height", content: "630" },
    { property: "og:image:alt", content: "A ring of five nodes. One is dead, and writes go on." },
    { name: "twitter:card", content: "summary_large_image" },
  ];
  return { name: "preview", transformIndexHtml: (html) => (html.includes("og:title") ? tags.map((attrs) => ({ tag: "meta", attrs, injectTo: "head" })) : html) };
}

const addresses: Plugin = {
  name: "addresses",
  transformIndexHtml: (html) => withAddresses(html, { repository: process.env["KVORUM_REPOSITORY"], manual: process.env["KVORUM_MANUAL"] }),
};

/** Only a matrix has long tests. Other files would run their short ones again. */
function unitsWithMatrix(): string[] {
  const files = readdirSync(path("test/unit"), { recursive: true, encoding: "utf8" }).map((name) => `test/unit/${name}`);
  return files.filter((file) => file.endsWith(".test.ts") && readFileSync(path(file), "utf8").includes('/matrix.mjs"'));
}

export default defineConfig({
  // Relative, so that the same build works from any folder of a static host and from the server's admin port.
  base: "./",
  plugins: [svelte(), fontLicence, still, addresses, preview(process.env["KVORUM_SITE"])],
  resolve: {
    alias: [{ find: /^kvorum$/, replacement: path("./kvorum.js") }],
  },
  worker: { format: "es" },
  build: {
    target: "es2022",
    sourcemap: false,
    rolldownOptions: { input: ["index.html", "overview.html", "essay.html", "essay-ko.html"].map(path) },
    // A strict CSP allows no inline scripts and no data: fonts; every file stays a file.
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
  },
  server: { fs: { allow: [path("."), path("../wasm/npm")] } },
  test: {
    include: process.env["KVORUM_TESTS"] === "long" ? unitsWithMatrix() : ["test/unit/**/*.test.ts"],
    environment: "node",
    // Otherwise each file starts a process, and loads the model and compiles the module again. No test mocks a module.
    pool: "threads",
    isolate: false,
    // Ends what hangs. How long a whole run of the core takes is the machine's matter, and it may have other work.
    testTimeout: 120_000,
    hookTimeout: 120_000,
  },
});
