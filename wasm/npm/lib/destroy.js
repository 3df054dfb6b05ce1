import { KvorumError } from "./errors.js";
import { removeFolder, whenFree } from "./pool.js";
import { checkPlace, commonChannel, hold, leaderLock } from "./topic.js";

/** The tabs that have the store open get so long to let it go. */
const WAIT_MS = 30_000;
/** A page that stands in a debugger loses its messages. */
const TELL_EVERY_MS = 1_000;

/**
 * Removes a store from the browser's private file system. It ends in all tabs that have it open.
 * @param {string} name
 */
export async function destroyShared(name) {
  checkPlace(name);
  const common = commonChannel(name);
  try {
    const tell = () => common.postMessage({ removed: true });
    tell();
    const timer = setInterval(tell, TELL_EVERY_MS);
    const letGo = await hold(leaderLock(name), { signal: AbortSignal.timeout(WAIT_MS) }).finally(() => clearInterval(timer));
    await whenFree(() => removeFolder(name)).finally(letGo);
  } catch (cause) {
    if (!(cause instanceof DOMException)) throw cause;
    if (["TimeoutError", "AbortError", "NoModificationAllowedError"].includes(cause.name)) {
      const message = "another tab has the store open and does not answer: show or close that tab, and try again";
      throw new KvorumError("STORAGE_BUSY", message, { cause, retryable: true });
    }
    throw new KvorumError("STORAGE_UNAVAILABLE", `the store's files cannot be removed (${cause.message})`, { cause });
  } finally {
    common.close();
  }
}
