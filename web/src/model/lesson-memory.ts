/** What the browser remembers of lessons: which one is open, and which were seen to their end. */
import { type LessonName, lessonNamed } from "./lesson-names.ts";

export interface LessonMemory {
  /** To begin with on a visit: the first for who was never here, none for who has closed them. */
  first(): LessonName | null;
  /** Nobody has opened or closed a lesson in this browser. */
  isNew(): boolean;
  done(): readonly LessonName[];
  /** `null`: closed. */
  onOpen(name: LessonName | null): void;
  onDone(names: readonly LessonName[]): void;
}

const OPEN = "kvorum.lesson";
const DONE = "kvorum.lessons-done";
const CLOSED = "closed";

/** Where storage is forbidden, nothing opens unasked: that it was closed could not be remembered. */
export function browserLessonMemory(): LessonMemory {
  const tried = <T>(act: () => T, otherwise: T): T => {
    try {
      return act();
    } catch {
      return otherwise;
    }
  };
  return {
    first: () => tried(() => {
      const open = localStorage.getItem(OPEN);
      return open === CLOSED ? null : (lessonNamed(open ?? "") ?? "server");
    }, null),
    isNew: () => tried(() => localStorage.getItem(OPEN) === null, false),
    done: () => tried(() => (localStorage.getItem(DONE) ?? "").split(" ").flatMap((name) => lessonNamed(name) ?? []), []),
    onOpen: (name) => tried(() => localStorage.setItem(OPEN, name ?? CLOSED), undefined),
    onDone: (names) => tried(() => localStorage.setItem(DONE, names.join(" ")), undefined),
  };
}
