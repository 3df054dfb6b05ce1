/**
 * How soon the Overview and the Keys view of three nodes with a million keys open, and what an open Overview costs each node.
 * Figures, not a test. Linux only.
 *
 *   KVORUM_BIN=../target/release/kvorum node test/e2e/overview-bench.mjs
 */
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as after_ms } from "node:timers/promises";
import { threeNodes } from "./cluster.mjs";
import { launch } from "./harness.mjs";

const KEY_COUNT = 1_000_000;
const MEASURED_MS = 30_000;

/** From the scheduler's clock ticks of 10 ms. */
async function cpuMs({ process: { pid } }) {
  const fields = (await readFile(`/proc/${pid}/stat`, "utf8")).split(" ");
  return 10 * (Number(fields[13]) + Number(fields[14]));
}

/** Percent of a core, for each node. */
async function load(nodes) {
  const before = await Promise.all(nodes.map(cpuMs));
  await after_ms(MEASURED_MS);
  return (await Promise.all(nodes.map(cpuMs))).map((ms, index) => (100 * (ms - before[index])) / MEASURED_MS);
}

const folder = await mkdtemp(join(tmpdir(), "kvorum-bench-"));
const nodes = await threeNodes(folder);
const browser = await launch();
try {
  const { sent } = await nodes[0].import(Array.from({ length: KEY_COUNT }, (_, index) => ({ key: `key:${index}`, value: index })));
  await sent;
  await after_ms(15_000); // Flushes and compactions end.
  const idle = await load(nodes);
  const page = await browser.newPage();
  for (const [path, shown] of [["/overview.html#keys", "[data-found] tbody tr"], ["/", "[data-chart=time]"]]) {
    const began = performance.now();
    await page.goto(`http://${nodes[0].admin}${path}`, { waitUntil: "commit" });
    await page.locator(shown).first().waitFor();
    console.log(`${path} is shown after ${Math.round(performance.now() - began)} ms`);
  }
  console.log((await page.locator("[data-member]").allInnerTexts()).join("\n"));
  const open = await load(nodes);
  nodes.forEach(({ name }, index) => console.log(`${name}: ${idle[index].toFixed(2)} % of a core, and ${open[index].toFixed(2)} % with an open Overview`));
} finally {
  await browser.close();
  await Promise.all(nodes.map((node) => node.stop()));
  await rm(folder, { recursive: true, force: true });
}
