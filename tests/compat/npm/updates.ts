/** The types of `update`, `compact` and `destroy`. It is compiled, not run. */
import { Store, load } from "kvorum";
import type { Change, CollectionPicture, DestroyOptions, KeptOptions, KeyPicture, KvorumErrorCode } from "kvorum";

export const removed: KvorumErrorCode = "STORAGE_REMOVED";
export const reset: Change<string, number> = { type: "reset" };
export const workers: KeptOptions[] = [
  { name: "shop", storage: "opfs", worker: "/lib/worker.js" },
  { name: "shop", storage: "opfs", worker: new URL("https://shop.example/lib/worker.js") },
];

export async function update(signal: AbortSignal): Promise<[string, undefined, void, void]> {
  await load({ wasm: new DataView(new ArrayBuffer(8)) });
  const store = await Store.open({ name: "shop", storage: "auto", keyEncoding: "utf8", valueEncoding: "utf8" });
  const longer: string = await store.update("k", (old: string | undefined) => `${old}!`, { ttlMs: 1_000, signal });
  const gone: undefined = await store.sublevel("carts").update("k", async () => undefined);
  const options: DestroyOptions = { storage: "file" };
  await Store.destroy("shop");
  return [longer, gone, await store.compact(), await Store.destroy("shop", options)];
}

export function collection(key: KeyPicture): [string, number, string[][]] | undefined {
  const held: CollectionPicture | undefined = key.collection;
  return held && [held.type, held.length, held.elements];
}
