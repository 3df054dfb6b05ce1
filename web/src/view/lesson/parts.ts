/** Which figures a step has. */
import type { Part } from "../../model/lessons/step.ts";
import type { LessonScene } from "../../model/scene.ts";

export function hasPart({ parts }: LessonScene, ...kinds: Part["kind"][]): boolean {
  return parts.some(({ kind }) => kinds.includes(kind));
}
