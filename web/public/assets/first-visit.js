// Sends a first visit at a static host to the essay before the page's code is loaded. It is a file of its own, because the
// content security policy allows no inline script. `model/app.svelte.ts` decides where all other visits begin.
try {
  const query = new URLSearchParams(location.search);
  const isPlain = location.hash === "" && !["play", "seed", "live", "embed"].some((name) => query.has(name));
  if (isPlain && document.querySelector('meta[name="kvorum-node"]') === null && localStorage.getItem("kvorum.lesson") === null) {
    location.replace((query.get("lang") ?? navigator.language).startsWith("ko") ? "./essay-ko.html" : "./essay.html");
  }
} catch {
  // Storage is forbidden, so a first visit cannot be told from a later one.
}
