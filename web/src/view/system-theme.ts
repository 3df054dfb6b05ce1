/** The essay and embedded lessons have no switches: theme and motion follow the reader's system. */
import { ui } from "./ui.svelte.ts";

export function followSystemTheme(): void {
  follow("(prefers-color-scheme: light)", (isLight) => (document.documentElement.dataset["theme"] = ui.theme = isLight ? "light" : "dark"));
  follow("(prefers-reduced-motion: reduce)", (isStill) => (ui.isStill = isStill));
  follow("(forced-colors: active)", (isForced) => (ui.isForced = isForced));
}

function follow(query: string, listener: (matches: boolean) => void): void {
  const media = matchMedia(query);
  listener(media.matches);
  media.addEventListener("change", () => listener(media.matches));
}
