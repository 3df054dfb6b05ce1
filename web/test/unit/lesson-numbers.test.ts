/** Numbers that the figures of lessons show, on the real core. */
import { Cluster } from "kvorum";
import { describe, expect, it } from "vitest";
import { movedByModulo, percentOf } from "../../src/model/lessons/moved.ts";
import { C } from "../../src/model/lessons/step.ts";
import { realPage, until } from "./real-page.ts";

describe("hash modulo the number of nodes", () => {
  it("moves half of three copies when a sixth node joins, and five sixths of a single copy", async () => {
    const formed = async (nodes: number) => {
      const cluster = await Cluster.create({ seed: 7, nodes, n: 3 });
      cluster.run({ until: 2_000_000 });
      return cluster.inspect();
    };
    const [five, six] = [await formed(5), await formed(6)];
    expect(percentOf(movedByModulo(five, six))).toBe(50);
    expect(percentOf(movedByModulo(five, { ...six, keyspace: { ...six.keyspace, n: 1 } }))).toBe(83);
  });
});

describe("a write through a node that is no owner", () => {
  it.each([["put", 3], ["put", 1], ["del", 3]] as const)("has its own W at every event: %s with W %i", async (verb, w) => {
    const { app } = await realPage();
    const { scene, actions } = app;
    actions.pause();
    actions.setDraft({ verb, key: "cart:42", value: "milk", through: C, w });
    actions.send();
    await until(() => expect(scene.requests).toHaveLength(1));
    const shown = new Set<number>();
    while (scene.requests[0]?.outcome === "running") {
      shown.add(scene.requests[0].needed);
      await app.run({ events: scene.events + 1 });
    }
    expect([...shown]).toEqual([w]);
  });
});
