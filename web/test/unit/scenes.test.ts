/**
 * What the figures of lessons show for the numbers that a reader sets, on the
 * real core.
 */
import { Cluster } from "kvorum";
import { describe, expect, it } from "vitest";
import { cellsOf } from "../../../wasm/npm/test/matrix.mjs";
import type { App } from "../../src/model/app.svelte.ts";
import { type Slider, quorumOf } from "../../src/model/lessons/step.ts";
import { ownedArcs, tokenWalk } from "../../src/model/lessons/tokens.ts";
import { realPage, until } from "./real-page.ts";

function phase({ scene }: App, wanted: RegExp): Promise<void> {
  return until(() => expect(scene.lesson?.phase).toMatch(wanted));
}

async function answer(app: App): Promise<void> {
  await phase(app, /asked/);
  app.actions.lesson({ kind: "run" });
  await phase(app, /answered|unexpected/);
  expect(app.scene.lesson?.phase).toBe("answered");
}

/** Plays a lesson up to the result of a step. */
async function resultOf(name: string, step: number): Promise<App> {
  const { app } = await realPage(`#lesson=${name}`);
  app.actions.setSlowMotion(false);
  app.actions.setSpeed(100);
  await answer(app);
  for (let done = 0; done < step; done++) {
    app.actions.lesson({ kind: "next" });
    await answer(app);
  }
  return app;
}

/** Moves sliders without waiting in between, as a finger does. */
async function adjust(
  app: App,
  ...moves: [Slider["name"], number][]
): Promise<void> {
  for (const [name, value] of moves)
    app.actions.lesson({ kind: "adjust", name, value });
  await phase(app, /answered|unexpected/);
  expect(app.scene.lesson?.phase, JSON.stringify(moves)).toBe("answered");
}

describe("virtual nodes", () => {
  it.each([1, 16, 128])(
    "lead the walk to the core's owners: %i for each node",
    async (tokens) => {
      const cluster = await Cluster.create({
        seed: 7,
        nodes: 7,
        placement: "ring",
        tokens,
        partitions: 512,
      });
      cluster.run({ until: 2_000_000 });
      const picture = cluster.inspect();
      const walks = picture.owners.map((_, partition) =>
        tokenWalk(picture, partition),
      );
      const met = walks.map((walk) =>
        walk.filter(({ place }) => place !== null).map(({ node }) => node),
      );
      expect(met).toEqual(picture.owners);
      expect(walks.flat().some(({ place }) => place === null)).toBe(tokens > 1);
      const painted = ownedArcs(picture).flatMap(({ node, from, to }) =>
        Array<number>(to - from).fill(node),
      );
      expect(painted).toEqual(picture.owners.map(([first]) => first));
    },
  );

  it("follow their slider, and are as before when the reader comes back", async () => {
    const app = await resultOf("clockwise", 2);
    const { scene, actions } = app;
    const tokens = (): number | undefined =>
      scene.picture?.nodes[0]?.tokens?.length;
    const first = tokens();
    await adjust(app, ["tokens", 64], ["tokens", 2]);
    expect([tokens(), scene.lesson?.result?.truth]).toEqual([2, 1]);
    await adjust(app, ["tokens", 3], ["n", 1]);
    expect(tokens(), "only what a slider offers is taken").toBe(2);
    actions.lesson({ kind: "next" });
    await phase(app, /asked/);
    actions.lesson({ kind: "back" });
    await answer(app);
    expect([tokens(), scene.lesson?.isAdjusted]).toEqual([first, false]);
  });
});

describe("the figure on quorums", () => {
  it.each(cellsOf({ short: [3, 5], long: [1, 2, 4] }))(
    "misses the write exactly if R + W is at most N: %i",
    async (n: number) => {
      const app = await resultOf("consistency", 1);
      for (let w = 1; w <= n; w++) {
        for (let r = 1; r <= n; r++) {
          await adjust(app, ["n", n], ["w", w], ["r", r]);
          const [, write, read] = app.scene.requests;
          expect(
            read?.received?.values,
            `W ${String(w)}, R ${String(r)}`,
          ).toEqual([r + w > n ? "new" : "old"]);
          // The figure has a column only for owners, so no fallback may have
          // voted.
          const voters = [write, read].map(
            (one) => one && quorumOf(one).toSorted(),
          );
          const owners = [...Array(n).keys()];
          expect(voters).toEqual([owners.slice(0, w), owners.slice(n - r)]);
        }
      }
    },
  );

  it("lowers R and W with N", async () => {
    const app = await resultOf("consistency", 1);
    await adjust(app, ["n", 1]);
    expect(app.scene.lesson?.sliders.map(({ value }) => value)).toEqual([
      1, 1, 1,
    ]);
  });
});

describe("the server that fills up", () => {
  it("has each acknowledged cart in one place, also after a crash", async () => {
    const app = await resultOf("memory", 1);
    const { scene, actions } = app;
    const written = [...new Set(scene.requests.map(({ key }) => key))].sort();
    const surveyed = scene.lesson?.surveyed;
    const found = (): string[] => {
      const { inMemory = [], onDisk = [] } = scene.lesson?.surveyed ?? {};
      return [...inMemory, ...onDisk].sort();
    };
    expect(found()).toEqual(written);
    expect(surveyed?.inMemory).toContain("cart:42");
    for (const kind of ["crash", "restart"] as const) {
      const { nowUs } = scene;
      actions.lesson({ kind: "poke", fault: { kind, node: 0 } });
      await until(() =>
        expect(scene.nowUs).toBeGreaterThan(nowUs + 20_000_000),
      );
      expect(found()).toEqual(written);
    }
    expect(scene.lesson?.surveyed).not.toBe(surveyed);
  });

  it("makes the same run whether it is watched or skipped", async () => {
    const app = await resultOf("memory", 1);
    const watched = await app.reproduction();
    app.actions.lesson({ kind: "again" });
    await phase(app, /asked/);
    expect(app.scene.lesson?.surveyed?.onDisk).toEqual([]);
    app.actions.lesson({ kind: "run" });
    app.actions.lesson({ kind: "skip" });
    await phase(app, /answered/);
    expect((await app.reproduction())?.digest).toBe(watched?.digest);
  });
});

describe("the merge of two carts", () => {
  it("is the one put that carries the context of a read", async () => {
    const app = await resultOf("conflict", 1);
    const lines = (await app.reproduction())?.script.split("\n") ?? [];
    const puts = lines.filter((line) => line.includes(" put "));
    expect(puts.map((line) => line.includes("seen="))).toEqual([
      false,
      false,
      false,
      true,
    ]);
  });
});
