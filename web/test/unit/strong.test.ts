/** A cluster whose keys a majority decides, as the page shows the real one. */
import { describe, expect, it } from "vitest";
import type { App } from "../../src/model/app.svelte.ts";
import type { RequestModel, Verb } from "../../src/model/scene.ts";
import { ballotName } from "../../src/view/request/words.ts";
import { whysOf } from "../../src/view/request/whys.ts";
import { PATIENCE_MS, realPage, until } from "./real-page.ts";

/** By then nodes have met, and what was put before is put again. */
const FORMED_US = 2_000_000;
/** By then nodes that stopped are Down. */
const DOWN_US = 5_000_000;
const KEY = "cart";

/** A page that stands still, with a strong cluster of five nodes. */
async function strongPage(): Promise<App> {
  const { app } = await realPage();
  const { scene, actions } = app;
  await until(() => expect(scene.nowUs).toBeGreaterThan(FORMED_US));
  expect(actions.setKeyspace({ resolve: "strong" })).toBe(true);
  await until(() => expect(scene.picture?.keyspace).toMatchObject({ n: 3, r: 2, w: 2, mode: "strong" }));
  await until(() => expect(scene.nowUs).toBeGreaterThan(FORMED_US));
  actions.pause();
  await until(() => expect(scene.isPlaying).toBe(false));
  return app;
}

/** Sends requests at the same time, and goes on until all have ended and what comes late has come. */
async function ask(app: App, verb: Verb, ...through: number[]): Promise<RequestModel[]> {
  const { scene, actions } = app;
  const before = scene.requests.length;
  for (const node of through) {
    actions.setDraft({ verb, key: KEY, value: `through ${node}`, through: node });
    expect(actions.send()).toBe(true);
  }
  await until(() => expect(scene.requests).toHaveLength(before + through.length));
  for (let tries = 0; tries < 300 && scene.requests.some(({ outcome }) => outcome === "running"); tries += 1) await app.run({ until: scene.nowUs + 5_000 });
  await app.run({ until: scene.nowUs + 5_000 });
  return scene.requests.slice(before);
}

async function askOne(app: App, verb: Verb, through: number): Promise<RequestModel> {
  const [request] = await ask(app, verb, through);
  if (request === undefined) throw new Error("nothing was asked");
  return request;
}

/** The key's owners, the first before the others, and a node that owns nothing of it. */
async function placesOf(app: App): Promise<{ owners: [number, number, number]; other: number; first: RequestModel }> {
  const { scene } = app;
  const first = await askOne(app, "put", 0);
  const [a = -1, b = -1, c = -1] = scene.picture?.owners[first.partition] ?? [];
  return { owners: [a, b, c], other: [0, 1, 2, 3, 4].find((node) => ![a, b, c].includes(node)) ?? -1, first };
}

describe("a strong cluster", () => {
  it("has a majority for R and W, which only N changes, and a link that leads to it", async () => {
    const app = await strongPage();
    const { scene, actions } = app;
    await askOne(app, "put", 0);
    for (const [wish, field] of [[{ w: 1 }, "W"], [{ r: 3 }, "R"]] as const) {
      expect(actions.setKeyspace(wish)).toBe(false);
      expect(scene.trouble?.reason).toEqual({ code: "range", holes: { field, least: 2, most: 2 } });
    }
    expect(await actions.copyLink()).toBe("copied");
    expect(actions.setKeyspace({ n: 5 })).toBe(true);
    await until(() => expect(scene.picture?.keyspace).toMatchObject({ n: 5, r: 3, w: 3, mode: "strong" }));
    // What was put is put into the new cluster.
    await until(() => expect(scene.requests.map(({ key, outcome }) => [key, outcome])).toEqual([[KEY, "done"]]));
    actions.setKeyspace({ resolve: "siblings" });
    await until(() => expect(scene.picture?.keyspace).toMatchObject({ n: 5, r: 3, w: 3, resolve: "siblings", mode: "available" }));
  }, PATIENCE_MS);

  it("is the same again by its link", async () => {
    const { app, shown } = await realPage();
    app.actions.setKeyspace({ resolve: "strong" });
    await until(() => expect(app.scene.picture?.keyspace.mode).toBe("strong"));
    app.actions.pause();
    await until(() => expect(app.scene.isPlaying).toBe(false));
    await askOne(app, "put", 1);
    const { digest } = app.scene;
    await app.actions.copyLink();
    const again = await realPage(shown.at(-1) ?? "");
    await until(() => expect(again.app.scene.digest).toBe(digest));
    expect(again.app.scene).toMatchObject({ trouble: null, picture: { keyspace: { n: 3, mode: "strong" } } });
  }, PATIENCE_MS);

  it("shows under which ballot owners vote, and when they had to promise first", async () => {
    const app = await strongPage();
    const { scene } = app;
    const { owners, other, first } = await placesOf(app);
    const [proposer, second] = owners;
    expect(first).toMatchObject({ verb: "put", entry: 0, coordinator: proposer, outcome: "done", needed: 2, ballot: { step: 0 } });
    const askedUs = first.ballot?.askedUs ?? 0;
    expect(askedUs).toBeGreaterThan(first.startedUs);
    expect(first.legs.map((leg) => leg.node).sort()).toEqual([...owners].sort());
    for (const { role, reachedUs, syncedUs, answeredUs, answer } of first.legs) {
      expect([role, answer]).toEqual(["owner", "ack"]);
      expect([askedUs, reachedUs, syncedUs, answeredUs]).toEqual([askedUs, reachedUs, syncedUs, answeredUs].sort((a, b) => Number(a) - Number(b)));
    }
    expect(ballotName(scene, first)).toBe(`${(askedUs / 1e6 - 0.0005).toFixed(3)} s, ${"abcde"[proposer] ?? ""}`);

    for (const [index, [verb, through]] of ([["put", proposer], ["put", second], ["del", other]] as const).entries()) {
      const next = await askOne(app, verb, through);
      expect(next).toMatchObject({ verb, entry: through, coordinator: proposer, outcome: "done", ballot: { ms: first.ballot?.ms, step: index + 1, askedUs: null } });
    }
    // An owner reads for a node that is none.
    const read = await askOne(app, "get", other);
    expect(read).toMatchObject({ verb: "get", entry: other, outcome: "done", ballot: null, received: { values: [] } });
    expect(owners).toContain(read.coordinator);
  }, PATIENCE_MS);

  it("decides together what comes together, and each request has its votes", async () => {
    const app = await strongPage();
    const { owners, other } = await placesOf(app);
    const requests = await ask(app, "put", owners[0], other, owners[1], other);
    for (const { outcome, votes, needed, decidedUs, ballot, legs } of requests) {
      expect([outcome, ballot !== null, legs.length]).toEqual(["done", true, 3]);
      expect(votes.filter(({ atUs }) => atUs <= (decidedUs ?? 0)).length).toBeGreaterThanOrEqual(needed);
    }
  }, PATIENCE_MS);

  it("goes on without its first owner, and not without two", async () => {
    const app = await strongPage();
    const { scene, actions } = app;
    const { owners, other } = await placesOf(app);
    const [proposer, second, third] = owners;
    actions.crashOrRevive(proposer);
    const taken = await askOne(app, "put", other);
    expect(taken).toMatchObject({ outcome: "done", coordinator: second, ballot: { step: 0 } });
    expect(taken.votes.map(({ node }) => node).sort()).toEqual([second, third].sort());
    expect(scene.keyPicture?.walk.map(({ role }) => role)).toEqual(["owner", "owner", "owner"]);

    actions.crashOrRevive(second);
    const lost = await askOne(app, "put", other);
    expect(lost).toMatchObject({ outcome: "unknown", votes: [] });
    await app.run({ until: scene.nowUs + DOWN_US });
    for (const verb of ["put", "get"] as const) expect(await askOne(app, verb, other)).toMatchObject({ outcome: "notDone", why: "CLUSTERDOWN" });
    for (const request of scene.requests) for (const { text } of whysOf(scene, request)) expect(text).not.toMatch(/[{}]/);
  }, PATIENCE_MS);
});
