/** Starts the cluster of the first screen, and each other figure when it comes near the view. The text needs none of this. */
import { mount } from "svelte";
import { show } from "./messages/index.svelte.ts";
import { FirstScreen } from "./model/first-screen.svelte.ts";
import FirstScreenView from "./view/first-screen/FirstScreen.svelte";
import { followSystemTheme } from "./view/system-theme.ts";

followSystemTheme();
const language = document.documentElement.lang === "ko" ? "ko" : "en";

const top = document.querySelector(".first-screen");
if (top !== null) {
  const cluster = new FirstScreen();
  // If the Korean words do not come, it runs with the English ones.
  void show(language).catch(() => undefined).then(() => mount(FirstScreenView, { target: top, props: { cluster } }));
}

async function start(slot: Element): Promise<void> {
  try {
    const { mountFigure } = await import("./figure.ts");
    const { lessonFigure = "", step = "1" } = slot.parentElement?.dataset ?? {};
    await mountFigure(slot, lessonFigure, language, { step: Number(step) - 1 });
  } catch {
    // Its caption and the link to its lesson stay, as without a script.
    slot.remove();
  }
}

const observer = new IntersectionObserver((entries) => {
  for (const { target } of entries.filter(({ isIntersecting }) => isIntersecting)) {
    observer.unobserve(target);
    void start(target);
  }
}, { rootMargin: "300px" });
for (const slot of document.querySelectorAll("[data-lesson-figure] > .slot")) observer.observe(slot);
