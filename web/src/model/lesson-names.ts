/** Lessons in their order, by the names that addresses have: `#lesson=quorum`. What they hold is loaded when one is opened. */
export const LESSON_NAMES = ["server", "memory", "clockwise", "ring", "copies", "quorum", "consistency", "failure", "gossip", "hint", "repair", "cap", "conflict", "strong", "queue", "power", "bloom", "promise"] as const;

export type LessonName = (typeof LESSON_NAMES)[number];

export function lessonNamed(name: string): LessonName | null {
  return LESSON_NAMES.find((one) => one === name) ?? null;
}
