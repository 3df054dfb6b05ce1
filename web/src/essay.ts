/** Brings each figure of the essay to life when it comes into view. The text needs none of this. */
import { followSystemTheme } from "./view/system-theme.ts";

followSystemTheme();

async function start(slot: Element): Promise<void> {
  try {
    const { mountFigure } = await import("./figure.ts");
    await mountFigure(slot, slot.parentElement?.dataset["lessonFigure"] ?? "", document.documentElement.lang);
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
});
for (const slot of document.querySelectorAll("[data-lesson-figure] > .slot")) observer.observe(slot);
