/** Mounts a lesson as a figure, on a cluster of its own: in the essay, or as the whole page of an `iframe`. */
import { mount } from "svelte";
import { show } from "./messages/index.svelte.ts";
import { createFigureApp } from "./model/figure.ts";
import { LESSON_PREFIX } from "./model/link.ts";
import Embedded from "./view/lesson/Embedded.svelte";
import { followSystemTheme } from "./view/system-theme.ts";

/** `step`: on whose result it rests, from 0. `href`: where the figure's own link leads, if it is to have one. */
export async function mountFigure(target: Element, lesson: string, language: string, { step = 0, href = null }: { step?: number; href?: string | null }): Promise<void> {
  await show(language === "ko" ? "ko" : "en");
  const { scene, actions } = createFigureApp(lesson, step);
  mount(Embedded, { target, props: { scene, actions, href } });
}

/** The page at `?embed#lesson=NAME`. */
export function embed(target: Element): Promise<void> {
  const language = (new URLSearchParams(location.search).get("lang") ?? navigator.language).startsWith("ko") ? "ko" : "en";
  const lesson = location.hash.replace(LESSON_PREFIX, "") || "server";
  document.documentElement.lang = language;
  followSystemTheme();
  addEventListener("hashchange", () => location.reload());
  return mountFigure(target, lesson, language, { href: `./?lang=${language}${LESSON_PREFIX}${lesson}` });
}
