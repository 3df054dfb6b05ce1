/** The versions of a key as the textbook writes them. */
import type { KeyPicture } from "kvorum";
import type { Scene } from "../../../model/scene.ts";
import { seenBy } from "../../key/versions.ts";
import { actorName } from "../../names.ts";

export interface Version {
  readonly dot: string;
  readonly value: string | null;
  /** As in "[a: 2, c: 1]". */
  readonly vector: string;
}

/**
 * A vector has one count for each node, though the store keeps one for each
 * life of a node.
 */
export function versionsOf(scene: Scene, key: KeyPicture | null): Version[] {
  if (key === null) return [];
  const names = key.actors.map((actor) =>
    actorName(scene, actor).replace(/\..*/, ""),
  );
  return seenBy(key).rows.map(({ sibling: { dot, value }, cells }) => {
    const countOf = (name: string): number =>
      cells.reduce(
        (sum, { counter }, index) =>
          sum + (names[index] === name ? counter : 0),
        0,
      );
    const counts = [...new Set(names)].map(
      (name) => `${name}: ${String(countOf(name))}`,
    );
    return { dot, value, vector: `[${counts.join(", ")}]` };
  });
}
