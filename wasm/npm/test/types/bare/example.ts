/** The package's types need neither those of the DOM nor those of Node. It is compiled, not run. */
import { Store } from "kvorum";

export async function count(): Promise<number> {
  const store = await Store.open({ name: "shop", storage: "auto", valueEncoding: "json", worker: "/kvorum/lib/worker.js" });
  const visits: number = await store.update("visits", (old: number = 0) => old + 1, { ttlMs: 1_000 });
  await store.sublevel("names", { valueEncoding: "utf8" }).update("ada", async (old) => old?.toUpperCase());
  // @ts-expect-error With this encoding a value is text.
  await store.sublevel("names", { valueEncoding: "utf8" }).update("ada", () => 1);
  for await (const change of store.watch()) if (change.type === "reset") break;
  await store.compact();
  await store.close();
  await Store.destroy("shop", { storage: "auto" });
  return visits;
}
