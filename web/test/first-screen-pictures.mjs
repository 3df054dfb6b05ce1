/** The pictures that are made of the first screen: its still for each language, the preview image for links, and the README's. */
import { writeFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { drawn, tabOf } from "./e2e/harness.mjs";

const path = (relative) => fileURLToPath(new URL(relative, import.meta.url));

/** With reduced motion the cluster stands at the moment at which it otherwise begins to move. */
async function firstScreen(browser, address, width, height, colorScheme = "light") {
  const tab = await tabOf(browser, { width, height, context: { colorScheme } });
  await tab.page.goto(address);
  await tab.page.locator(".first-screen [data-ring]").waitFor();
  await tab.page.evaluate(() => document.fonts.ready);
  await drawn(tab.page);
  return tab;
}

/** Runs in the page. The ring's layers as one SVG, with its notes, which are HTML, as text at the same places. */
function asSvg(ring, name) {
  const box = ring.getBoundingClientRect();
  const parts = [...ring.querySelectorAll("svg.layer")].map((layer) => layer.innerHTML);
  for (const words of ring.querySelectorAll(".notes :is(.b, .m)")) {
    const range = document.createRange();
    range.selectNodeContents(words);
    const { left, top, height } = range.getBoundingClientRect();
    const place = `x="${left - box.left}" y="${top + height / 2 - box.top}" dominant-baseline="central" font-size="${getComputedStyle(words).fontSize}"`;
    parts.push(`<text class="${words.matches(".m") ? "c-muted" : words.className}" ${place}>${words.innerHTML}</text>`);
  }
  const svg = `<svg class="${name}" viewBox="0 0 ${box.width} ${box.height}" aria-hidden="true">${parts.join("")}</svg>\n`;
  return svg.replace(/<!--.*?-->| ?svelte-\w+/g, "").replaceAll(' class=""', "").replace(/(\.\d)\d+/g, "$1");
}

export async function takeFirstScreen(browser, site) {
  const essays = { en: new URL("essay.html", site.page).href, ko: new URL("essay-ko.html", site.page).href };
  for (const [language, address] of Object.entries(essays)) {
    let still = "<!-- Made by `make screenshots`. -->\n";
    for (const [name, width, height] of [["wide", 1280, 800], ["narrow", 390, 844]]) {
      const { page, close } = await firstScreen(browser, address, width, height);
      still += await page.locator(".first-screen [data-ring]").evaluate(asSvg, name);
      await close();
    }
    await writeFile(path(`../src/stills/${language}.html`), still);
  }
  for (const [file, width, height, theme] of [["../../docs/screenshots/first-screen.png", 1280, 700, "light"], ["../public/assets/preview.png", 1200, 630, "dark"]]) {
    const { page, close } = await firstScreen(browser, essays.en, width, height, theme);
    await page.locator(".first-screen [data-node=n1]").dispatchEvent("click");
    await page.locator("[data-status]", { hasText: "keeps the copy" }).waitFor();
    await page.screenshot({ path: path(file) });
    await close();
  }
}
