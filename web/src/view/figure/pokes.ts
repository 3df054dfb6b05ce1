/** What a click on a node or a link of a figure does, and the words for it. */
import { t } from "../../messages/figures.ts";
import { list } from "../../messages/index.svelte.ts";
import type { Fault, Scene } from "../../model/scene.ts";
import { nameIn, namesIn } from "../names.ts";

export interface Poke {
  readonly fault: Fault;
  /** The name of its button. */
  readonly label: string;
  /** For the live region, once it is done. */
  readonly said: string;
}

export function killOrStart(scene: Scene, node: number): Poke {
  const holes = { node: nameIn(scene, node) };
  return scene.picture?.nodes[node]?.isRunning === false
    ? { fault: { kind: "restart", node }, label: t("poke.start", holes), said: t("say.revive", holes) }
    : { fault: { kind: "crash", node }, label: t("poke.kill", holes), said: t("say.crash", holes) };
}

/** Cuts the links from a node to these others, or heals them if all are cut. */
export function cutOrHeal(scene: Scene, node: number, other: number[]): Poke {
  const holes = { one: nameIn(scene, node), other: list(namesIn(scene, other)) };
  const isCut = other.every((far) => scene.picture?.cuts.some(([from, to]) => from === node && to === far));
  return isCut
    ? { fault: { kind: "heal", one: [node], other }, label: t("poke.heal", holes), said: t("poke.healed", holes) }
    : { fault: { kind: "cut", one: [node], other }, label: t("poke.cut", holes), said: t("say.halves", holes) };
}

export function healAll(): Poke {
  return { fault: { kind: "heal", one: null, other: null }, label: t("poke.healAll"), said: t("say.healAll") };
}
