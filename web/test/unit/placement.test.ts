/** How the playground chooses owners, on the real core. */
import { Cluster, type ClusterPicture } from "kvorum";
import { describe, expect, it } from "vitest";
import { encodeLink } from "../../src/model/link-code.ts";
import { realPage, until } from "./real-page.ts";

/**
 * Whether each partition belongs to the first three nodes clockwise from it.
 */
function isClockwise(picture: ClusterPicture | null): boolean {
  const owners = picture?.owners ?? [];
  const walk = (from: number): (number | undefined)[] => {
    const met = owners.map(
      (_, step) => owners[(from + step) % owners.length]?.[0],
    );
    return [...new Set(met)].slice(0, 3);
  };
  return (
    owners.length > 0 &&
    owners.every((three, at) => walk(at).join() === three.join())
  );
}

describe("the playground", () => {
  it("begins on the clockwise ring, and takes its keys to the table and back", async () => {
    const { scene, actions } = (await realPage()).app;
    await until(() => expect(isClockwise(scene.picture)).toBe(true));
    actions.setSlowMotion(false);
    actions.send();
    for (const placement of ["table", "ring"] as const) {
      await until(() => expect(scene.requests.at(-1)?.outcome).toBe("done"));
      expect(actions.setKeyspace({ placement })).toBe(true);
      await until(() =>
        expect(scene.keyPicture?.siblings[0]?.value).toBe("milk"),
      );
      expect(isClockwise(scene.picture)).toBe(placement === "ring");
    }
  });

  it.each(["ring", "table"] as const)(
    "keeps the %s for another N and a new node",
    async (placement) => {
      const { scene, actions } = (await realPage()).app;
      const hasTokens = (): boolean =>
        scene.picture?.nodes[0]?.tokens !== undefined;
      for (const wish of [{ placement }, { n: 2 }]) {
        actions.setKeyspace(wish);
        await until(() => expect(scene.picture?.owners.length).toBe(64));
      }
      expect(hasTokens()).toBe(placement === "ring");
      actions.addNode();
      await until(() =>
        expect(scene.picture?.nodes[5]?.partitions).toBeGreaterThan(0),
      );
      expect(hasTokens()).toBe(placement === "ring");
    },
  );

  it("replays a link that names no placement on the table", async () => {
    const cluster = await Cluster.create({ seed: 7, nodes: 5, single: true });
    await cluster.client(0).put("cart:42", "milk");
    const [options, digest] = [cluster.options(), cluster.digest()];
    expect(options).not.toHaveProperty("placement");
    const link = await encodeLink(
      { options, digest, script: cluster.script(), events: cluster.eventCount },
      { key: null, node: null, quorum: null, language: null, view: null },
    );
    const { scene } = (await realPage(link.ok ? link.value : "#")).app;
    await until(() => expect(scene.digest).toBe(digest));
    expect(isClockwise(scene.picture)).toBe(false);
  });
});
