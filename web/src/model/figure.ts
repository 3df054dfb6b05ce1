/** The app of a lesson that is a figure in another text. It leaves the address, the history and the browser's storage alone. */
import { browserParts } from "../engine/client.ts";
import { browserLiveParts } from "../engine/live-parts.ts";
import { type App, createApp } from "./app.svelte.ts";
import { LESSON_PREFIX } from "./link.ts";

export function createFigureApp(lesson: string, restingStep: number): App {
  return createApp({
    restingStep,
    engine: browserParts(),
    live: browserLiveParts(),
    address: { hash: `${LESSON_PREFIX}${lesson}`, search: "" },
    showLink: (fragment) => fragment,
    copy: () => Promise.resolve(),
    language: () => null,
    servingNode: () => Promise.resolve(null),
  });
}
