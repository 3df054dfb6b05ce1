import { setTimeout as pause } from "node:timers/promises";
import { PATIENCE_MS } from "./chromium.mjs";

/**
 * Waits until something holds, as long as a busy machine may need.
 * @param {string} what
 * @param {() => unknown} holds
 */
export async function until(what, holds) {
  const end = performance.now() + PATIENCE_MS;
  while (!(await holds())) {
    if (performance.now() > end) throw new Error(`waited in vain until ${what}`);
    await pause(25);
  }
}
