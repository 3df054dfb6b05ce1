/** The essay and embedded lessons have no switch for the theme: they follow the reader's system. */
export function followSystemTheme(): void {
  const light = matchMedia("(prefers-color-scheme: light)");
  const follow = (): void => {
    document.documentElement.dataset["theme"] = light.matches ? "light" : "dark";
  };
  follow();
  light.addEventListener("change", follow);
}
