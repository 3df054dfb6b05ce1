/** What the first screen says about its cluster. All of it is read from the nodes and from the latest write. */
import { t, tn } from "../../messages/figures.ts";
import { list } from "../../messages/index.svelte.ts";
import type { FirstScreen } from "../../model/first-screen.svelte.ts";
import type { Scene } from "../../model/scene.ts";
import type { Note } from "../figure/note.ts";
import { nameIn, namesIn } from "../names.ts";

export function notesOf(scene: Scene, { copies }: FirstScreen): Note[] {
  const owners = scene.picture?.owners[scene.keyPicture?.partition ?? -1] ?? [];
  return (scene.picture?.nodes ?? []).map(({ isRunning }, node): Note => {
    const role = owners.includes(node) ? t("first.owner") : "";
    const copy = copies.find((one) => one.node === node);
    if (!isRunning) return { role, body: t("first.dead"), tone: "down" };
    if (copy === undefined) return { role, body: "", tone: role === "" ? "plain" : "empty" };
    if (copy.hintFor === null) return { role, body: t("first.hasCopy"), tone: "owner" };
    return { role: t("first.standsIn"), body: t("first.copyFor", { node: nameIn(scene, copy.hintFor) }), tone: "hint" };
  });
}

/** What is broken; empty if nothing is. */
export function damageOf({ scene, dead }: FirstScreen): string {
  const deaths = dead.length > 0 ? tn("first.deadNodes", dead.length, { nodes: list(namesIn(scene, dead)) }) : "";
  const cutCount = scene.picture?.cuts.filter(([from, to]) => from < to).length ?? 0;
  return `${deaths} ${cutCount > 0 ? tn("first.cut", cutCount) : ""}`.trim();
}

/** What becomes of writes. */
export function consequenceOf(cluster: FirstScreen): string {
  const { scene, writes: [last] } = cluster;
  if (scene.picture === null || last === undefined) return "";
  const { keyspace: { n, w }, nodes } = scene.picture;
  if (cluster.isSettling) return t("first.needs", { w });
  if (last.outcome !== "done") return t(last.outcome === "notDone" ? "first.failing" : "first.unconfirmed", { w });
  if (damageOf(cluster) === "") return cluster.hadHints && nodes.every(({ hints }) => hints === 0) ? t("first.handedOver") : t("first.healthy", { n, w });
  const [hinted = ""] = last.copies.flatMap(({ node, hintFor }) => (hintFor === null ? [] : [t("first.hinted", { node: nameIn(scene, node), owner: nameIn(scene, hintFor) })]));
  return `${t("first.goOn", { w })} ${hinted}`;
}
