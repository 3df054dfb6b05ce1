import init, * as bindings from "../dist/kvorum_store.js";
import { Module, whole } from "./load.js";

/** The module with nothing but the store: less than half the size. */
const small = new Module(init, bindings, () => new URL("../dist/store.wasm", import.meta.url));

/**
 * The module for a store, loaded: the whole one if somebody gives it or has it already.
 * @param {import("../index.js").LoadOptions["wasm"]} wasm
 */
export async function moduleOfStore(wasm) {
  const module = wasm !== undefined || whole.isLoaded ? whole : small;
  await module.load(wasm);
  return module;
}
