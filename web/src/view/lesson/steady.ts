/**
 * While a step is played again for a slider, its last result stays in sight, so
 * that nothing flickers or moves under the finger.
 */
import type { Scene } from "../../model/scene.ts";

const HELD: readonly PropertyKey[] = [
  "picture",
  "keyPicture",
  "requests",
  "marks",
] satisfies (keyof Scene)[];

export function steady(scene: Scene): Scene {
  const held = new Map<PropertyKey, unknown>();
  let settled = scene.lesson;
  return new Proxy(scene, {
    get(target, name): unknown {
      if (name !== "lesson" && !HELD.includes(name))
        return Reflect.get(target, name);
      const { lesson } = target;
      const isWaiting =
        lesson?.isAdjusted === true && lesson.phase === "opening";
      if (name === "lesson") {
        if (!isWaiting) settled = lesson;
        return isWaiting
          ? { ...(settled ?? lesson), sliders: lesson.sliders }
          : lesson;
      }
      if (!isWaiting || !held.has(name))
        held.set(name, Reflect.get(target, name));
      return held.get(name);
    },
  });
}
