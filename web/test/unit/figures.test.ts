/** Pokes and skips in lessons, and the first screen's endless writes, on the real core. */
import { describe, expect, it, onTestFinished } from "vitest";
import { cellsOf } from "../../../wasm/npm/test/matrix.mjs";
import { FirstScreen } from "../../src/model/first-screen.svelte.ts";
import { localEngine, realPage, until } from "./real-page.ts";

async function lesson(name: string) {
  const { app } = await realPage(`#lesson=${name}`);
  const phase = (wanted: string): Promise<void> => until(() => expect(app.scene.lesson?.phase).toBe(wanted));
  await phase("asked");
  return { app, scene: app.scene, act: app.actions.lesson, phase };
}

describe("a lesson", () => {
  it("makes the same run when its setup is skipped", async () => {
    const { app, scene, act, phase } = await lesson("strong");
    act({ kind: "run" });
    await phase("answered");
    const watched = await app.reproduction();
    act({ kind: "again" });
    await phase("asked");
    act({ kind: "run" });
    app.actions.pause();
    expect(scene.lesson?.run?.isInSetup).toBe(true);
    act({ kind: "skip" });
    await phase("answered");
    expect(await app.reproduction()).toEqual(watched);
  });

  it("ends its demonstration at a poke, shows the consequence, and then rests without a result", async () => {
    const { scene, act } = await lesson("hint");
    act({ kind: "run" });
    act({ kind: "poke", fault: { kind: "crash", node: 2 } });
    await until(() => expect([scene.picture?.nodes[2]?.state, scene.isPlaying]).toEqual(["down", false]));
    expect([scene.lesson?.phase, scene.lesson?.result, scene.requests]).toEqual(["poked", null, []]);
    act({ kind: "send", verb: "put", through: 0 });
    await until(() => expect(scene.keyPicture?.copies.map(({ hintFor }) => hintFor)).toContain(2));
  });

  it("can be poked after the checkers have ended its run", async () => {
    const { scene, act, phase } = await lesson("promise");
    act({ kind: "run" });
    await phase("answered");
    act({ kind: "poke", fault: { kind: "crash", node: 4 } });
    await until(() => expect(scene.picture?.nodes[4]?.state).toBe("down"));
  });
});

describe("the first screen", () => {
  it.each(cellsOf({ short: [12], long: [200] }))("forgets old writes and keeps the reader's faults, over %i writes", async (count: number) => {
    const cluster = new FirstScreen(localEngine, 5);
    onTestFinished(() => cluster.close());
    await until(() => expect(cluster.isReady).toBe(true));
    cluster.poke({ kind: "crash", node: 1 });
    cluster.setPlaying(true);
    await until(() => expect(cluster.writes[0]?.number).toBeGreaterThan(count));
    expect(cluster.scene.requests.length).toBeLessThanOrEqual(5);
    expect(cluster.writes.map(({ outcome, dead, copies }) => [outcome, dead, copies.flatMap(({ hintFor }) => hintFor ?? [])])).toEqual(Array(3).fill(["done", [1], [1]]));
  });
});
