/**
 * What the built page costs: `node test/e2e/bench.mjs`. Figures, not tests: a busy machine
 * says little. Script, style, layout and paint come from Chromium's own trace of the main thread, frame by frame.
 */
import { act, launch, open, sceneOf, serve, shows, tabOf } from "./harness.mjs";
import { deflateRawSync } from "node:zlib";

const SECONDS = 5;
/** A frame that took longer came too late for its turn at 60 a second, and one was left out. */
const DROPPED_MS = 25;
const CATEGORIES = ["devtools.timeline", "cc", "blink"];
/** What the trace calls the parts of a frame. A part may lie inside another: time is counted once. */
const PARTS = {
  script: ["FunctionCall", "EvaluateScript", "FireAnimationFrame", "TimerFire", "EventDispatch", "HandlePostMessage", "RunMicrotasks", "MinorGC", "MajorGC"],
  style: ["UpdateLayoutTree", "Layout"],
  paint: ["PrePaint", "Paint", "Layerize", "UpdateLayer", "LayerTreeHost::DoUpdateLayers", "Canvas2DResourceProvider::ProduceCanvasResource"],
};
const browser = await launch();
const site = await serve();
const link = (options) => `${site.page}#v1.${deflateRawSync(JSON.stringify({ seed: "7", options })).toString("base64url")}`;

/** What is at `share` of the way from the least to the greatest. */
const quantile = (numbers, share) => numbers.toSorted((a, b) => a - b)[Math.floor((numbers.length - 1) * share)] ?? 0;

/** Milliseconds that intervals cover from `from` to `to`, each moment once. `intervals` are in order of their beginnings. */
function covered(intervals, from, to) {
  let [sum, end] = [0, from];
  for (const { ts, dur } of intervals) {
    const [start, stop] = [Math.max(ts, end), Math.min(ts + dur, to)];
    if (stop > start) sum += stop - start;
    end = Math.max(end, stop);
  }
  return sum / 1_000;
}

/** The trace of the page's main thread while `body` runs, in order. */
async function traced(body) {
  const session = await browser.newBrowserCDPSession();
  const events = [];
  session.on("Tracing.dataCollected", ({ value }) => events.push(...value));
  const traceConfig = { includedCategories: CATEGORIES, excludedCategories: ["*"] };
  await session.send("Tracing.start", { transferMode: "ReportEvents", traceConfig });
  const result = await body();
  const done = new Promise((resolve) => session.once("Tracing.tracingComplete", resolve));
  await session.send("Tracing.end");
  await done;
  await session.detach();
  const { pid, tid } = events.find((event) => event.name === "FireAnimationFrame");
  const main = events.filter((event) => event.ph === "X" && event.pid === pid && event.tid === tid);
  return { result, main: main.sort((a, b) => a.ts - b.ts) };
}

async function measure(page) {
  const { result, main } = await traced(() => watched(page));
  const starts = main.filter(({ name }) => name === "ProxyMain::BeginMainFrame").map(({ ts }) => ts);
  const of = (names) => {
    const intervals = main.filter(({ name }) => names.includes(name));
    // From one frame's beginning to the next one's: the messages that came between count for the frame that drew them.
    return starts.slice(1).map((to, index) => covered(intervals.filter(({ ts }) => ts < to && ts >= starts[index] - 1e6), starts[index], to));
  };
  const [script, style, paint] = Object.values(PARTS).map(of);
  const whole = of(Object.values(PARTS).flat());
  const p50 = (numbers) => quantile(numbers, 0.5).toFixed(1);
  return {
    "messages in flight": result.flights,
    frames: result.gaps.length,
    "gap p50 / p95 ms": `${p50(result.gaps)} / ${quantile(result.gaps, 0.95).toFixed(1)}`,
    "dropped %": ((100 * result.gaps.filter((gap) => gap > DROPPED_MS).length) / result.gaps.length).toFixed(1),
    "script p50 ms": p50(script),
    "style + layout p50 ms": p50(style),
    "paint p50 ms": p50(paint),
    "all three p50 / p95 ms": `${p50(whole)} / ${quantile(whole, 0.95).toFixed(1)}`,
    "tasks over 50 ms": result.long.join(" ") || "none",
  };
}

/** What the page itself sees of its frames. */
const watched = (page) =>
  page.evaluate(
    (ms) =>
      new Promise((resolve) => {
        const gaps = [];
        const long = [];
        const watch = new PerformanceObserver((list) => long.push(...list.getEntries().map((entry) => Math.round(entry.duration))));
        watch.observe({ entryTypes: ["longtask"] });
        let last = performance.now();
        const end = last + ms;
        let flights = 0;
        const frame = (now) => {
          gaps.push(now - last);
          last = now;
          flights += window.kvorum.scene.flights.length;
          if (now < end) requestAnimationFrame(frame);
          else {
            watch.disconnect();
            resolve({ gaps: gaps.slice(1), long, flights: Math.round(flights / gaps.length) });
          }
        };
        requestAnimationFrame(frame);
      }),
    SECONDS * 1_000,
  );

/** Milliseconds from the navigation to the first finished put, in a fresh profile. Slow motion is off: it delays on purpose. */
async function firstPut(isNew) {
  const before = (page) =>
    page.addInitScript((isNew) => {
      const until = async (isReached) => {
        while (!isReached()) await new Promise((resolve) => setTimeout(resolve, 1));
      };
      window.firstPut = (async () => {
        await until(() => window.kvorum?.scene.isLoading === false && (!isNew || document.querySelector("[data-act=run]") !== null));
        const { scene, actions } = window.kvorum;
        actions.setSlowMotion(false);
        if (isNew) actions.lesson({ kind: "run" });
        else actions.send();
        await until(() => scene.requests[0]?.outcome === "done");
        return performance.now();
      })();
    }, isNew);
  const { page, close } = await open(browser, isNew ? `${site.page}#lesson=server` : site.page, { motion: "no-preference", isNew, before });
  const ms = await page.evaluate(() => window.firstPut);
  await close();
  return Math.round(ms);
}

/** Milliseconds from a first visit of the front page to its still picture, and to the first frame in which a write is under way. */
async function firstScreen(width, height) {
  const { page, close } = await tabOf(browser, { width, height, motion: "no-preference", isNew: true });
  await page.addInitScript(() => {
    sessionStorage.began ??= performance.timeOrigin;
    const since = (ms) => Math.round(performance.timeOrigin + ms - sessionStorage.began);
    window.moved = new Promise((resolve) => {
      const look = (now) => {
        if (document.querySelector(".cluster")?.textContent.includes("client") !== true) return void requestAnimationFrame(look);
        resolve({ still: since(performance.getEntriesByName("first-contentful-paint")[0]?.startTime ?? now), moves: since(now) });
      };
      requestAnimationFrame(look);
    });
  });
  await page.goto(site.page, { waitUntil: "commit" });
  await page.waitForURL("**/essay.html");
  const times = await page.evaluate(() => window.moved);
  await close();
  return times;
}

for (const [width, height] of [[1280, 800], [390, 844]]) {
  const times = [];
  for (let round = 0; round < 5; round++) times.push(await firstScreen(width, height));
  const [still, moves] = ["still", "moves"].map((name) => times.map((one) => one[name]));
  console.log(`first screen (${width} x ${height}): still after a median of ${quantile(still, 0.5)} ms, moves after ${quantile(moves, 0.5)} ms, of ${moves.join(" ")}`);
}

for (const [name, isNew] of [["first visit, lesson 1", true], ["five nodes", false]]) {
  const times = [];
  for (let round = 0; round < 5; round++) times.push(await firstPut(isNew));
  console.log(`first put done (${name}): median ${quantile(times, 0.5)} ms after the navigation began, of ${times.join(" ")}`);
}

// Each page is closed after its row, so that it takes no time from the next.
const rows = {};
{
  const { page, close } = await open(browser, site.page, { motion: "no-preference" });
  await act(page, "send");
  rows["5 nodes, a put in slow motion"] = await measure(page);
  await shows(page, () => window.kvorum.scene.requests[0]?.outcome === "done");
  for (const speed of [1, 100]) {
    await act(page, "setSpeed", speed);
    rows[`5 nodes at ${speed} x`] = await measure(page);
  }
  await close();
}
{
  const { page, close } = await open(browser, `${site.page}#lesson=repair`, { motion: "no-preference" });
  for (const button of ["run", "next", "run", "next", "run"]) await page.locator(`[data-act=${button}]`).click();
  rows["lesson with the hash tree at 1 x"] = await measure(page);
  await close();
}
for (const slow of [0, 90]) {
  const { page, close } = await open(browser, link({ nodes: 20, n: 3, r: 2, w: 2, resolve: "siblings" }), { motion: "no-preference" });
  await page.evaluate(() => window.kvorum.run({ until: 4_000_000 }));
  const { picture } = await sceneOf(page);
  // Slow links keep messages on their way: gossip of twenty nodes is otherwise over before it is seen.
  for (const node of picture.nodes.keys()) await act(page, "slow", node, slow);
  await act(page, "play");
  await shows(page, (us) => window.kvorum.scene.nowUs > us + 2_000_000, picture.nowUs);
  rows[`20 nodes, links ${slow} ms slow`] = await measure(page);
  await close();
}
console.table(rows);
await browser.close();
await site.close();
