/** The words of lessons, by language; loaded with the first lesson. */
import type { Language } from "../index.svelte.ts";
import type { frame } from "./en.ts";

export interface StepWords {
  say: string;
  ask?: string;
  choices?: readonly string[];
  /** The caption while it runs, if its moves do not say what happens. */
  during?: string;
  close: string;
  /** In place of `close` once the reader has moved a slider: a sentence for each choice that can come true. */
  adjusted?: readonly string[];
  more?: string;
}

export interface LessonWords {
  frame: Readonly<Record<keyof typeof frame, string>>;
  lessons: Readonly<Record<string, { title: string; steps: readonly StepWords[] }>>;
}

const loaders: Readonly<Record<Language, () => Promise<{ words: LessonWords }>>> = {
  en: () => import("./en.ts"),
  ko: () => import("./ko.ts"),
};

export async function lessonWords(language: Language): Promise<LessonWords> {
  return (await loaders[language]()).words;
}
