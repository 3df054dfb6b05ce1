/** What a figure draws of the ring agrees with the owners that the real core has chosen. */
import { Cluster } from "kvorum";
import { describe, expect, it } from "vitest";
import { FIVE } from "../../src/model/lessons/step.ts";
import { tokenAngles } from "../../src/view/geometry/stage.ts";
import { slotAngle } from "../../src/view/geometry/walk.ts";

describe("the nodes on the circle", () => {
  it.each([5, 7])("stand so that the next three clockwise from any key are its owners: %i nodes", async (nodes) => {
    const cluster = await Cluster.create({ ...FIVE, nodes });
    cluster.run({ until: 2_000_000 });
    const picture = cluster.inspect();
    const angles = tokenAngles(picture) ?? [];
    for (let number = 0; number < 500; number++) {
      const key = cluster.inspect({ key: `key:${String(number)}` });
      const way = (node: number): number => ((angles[node] ?? 0) - slotAngle(key) + 360) % 360 || 360;
      const met = [...angles.keys()].sort((one, other) => way(one) - way(other));
      expect(met.slice(0, 3), key.key).toEqual(picture.owners[key.partition]);
    }
    cluster.close();
  });
});
