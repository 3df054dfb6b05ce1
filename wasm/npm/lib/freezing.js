/**
 * A browser freezes a page's workers as soon as the page has handled `freeze`, and a page cannot wait for a worker. So the handler
 * stays busy for this long, once for all stores. Chromium allows it 500 ms.
 */
const GRACE_MS = 150;

/** @type {Set<() => void>} */
const listeners = new Set();

/**
 * Calls `listener` when the page is about to be frozen, and leaves workers a moment to do what it has asked of them.
 * @param {() => void} listener
 * @param {AbortSignal} signal ends that
 */
export function beforeFreeze(listener, signal) {
  if (signal.aborted) return;
  listeners.add(listener);
  document.addEventListener("freeze", onFreeze);
  signal.addEventListener("abort", () => {
    listeners.delete(listener);
    if (listeners.size === 0) document.removeEventListener("freeze", onFreeze);
  });
}

function onFreeze() {
  for (const listener of listeners) listener();
  for (const end = performance.now() + GRACE_MS; performance.now() < end; );
}
