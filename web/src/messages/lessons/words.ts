/** The words of lessons, by language; loaded with the first lesson. */
import type { Language } from "../index.svelte.ts";

export interface StepWords {
  say: string;
  ask?: string;
  choices?: readonly string[];
  close: string;
  more?: string;
}

type Frame =
  | "number" | "step" | "predict" | "run" | "show" | "next" | "nextLesson" | "end" | "back" | "again" | "repeat" | "close" | "list" | "done"
  | "opening" | "running" | "right" | "wrong" | "playing" | "unexpected";

export interface LessonWords {
  frame: Readonly<Record<Frame, string>>;
  lessons: Readonly<Record<string, { title: string; steps: readonly StepWords[] }>>;
}

const loaders: Readonly<Record<Language, () => Promise<{ words: LessonWords }>>> = {
  en: () => import("./en.ts"),
  ko: () => import("./ko.ts"),
};

export async function lessonWords(language: Language): Promise<LessonWords> {
  return (await loaders[language]()).words;
}
