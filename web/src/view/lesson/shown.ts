/** Whether a lesson has the whole page. */
import type { Scene } from "../../model/scene.ts";
import { isPassing } from "../trouble.ts";

/** It gives way when the reader asks for all controls, and when the store cannot run: the stage says why. */
export function isInLesson({ lesson, isLessonComing, trouble }: Scene): boolean {
  return isLessonComing || (lesson !== null && lesson.phase !== "playing" && (trouble === null || isPassing(trouble)));
}
