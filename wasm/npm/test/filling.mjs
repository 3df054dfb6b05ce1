/** Fills a store until its storage is full, and makes room by deleting. For Node and for pages. */

export const AS_EXPECTED = { first: "STORAGE_FULL", afterDel: "done", second: "STORAGE_FULL", missing: 0, afterClear: "done", left: 1 };

/** Longer than a store waits before it gives space back. */
const PAUSE_MS = 1_200;

/**
 * @param {() => Promise<import("kvorum").KeyValueStore>} open
 * @param {number[]} pauses After so many deletions the store gets the time to compact, which frees little then.
 */
export async function fillAndDelete(open, pauses = []) {
  let store = await open();
  const keys = new Set();
  let next = 0;
  const put = () => {
    // In no order, so that every table holds some of what is deleted.
    const key = `${((next += 1) * 7_919) % 10_007}`;
    return store.put(key, crypto.getRandomValues(new Uint8Array(50_000))).then(() => (keys.add(key), "done"), (error) => error.code);
  };
  const fill = async () => {
    let outcome = "done";
    while (outcome === "done" && next < 5_000) outcome = await put();
    return outcome;
  };

  const first = await fill();
  for (const [count, key] of [...keys].filter((_, index) => index % 4 !== 0).entries()) {
    if (pauses.includes(count)) await new Promise((done) => setTimeout(done, PAUSE_MS));
    await store.del(key).then(() => keys.delete(key));
  }
  const [afterDel, second] = [await put(), await fill()];
  await store.close();
  store = await open();
  const missing = (await store.getMany([...keys])).filter((value) => value === undefined).length;
  await store.clear();
  const [afterClear, left] = [await put(), await store.count()];
  await store.close();
  return { first, afterDel, second, missing, afterClear, left };
}
