/** What the card of each node says in the figure of a cluster. */
import type { ClusterPicture, CopyPicture } from "kvorum";
import { reachersOf } from "../../../model/lessons/step.ts";
import type { Scene } from "../../../model/scene.ts";
import { nameIn } from "../../names.ts";
import { lastDown } from "../../votes.ts";
import { w } from "../text.svelte.ts";

export interface Card {
  role: string;
  body: string;
  look: "plain" | "owner" | "hint" | "behind" | "alarm";
  isStopped: boolean;
}

/**
 * A picture tells only whether a copy is current, and of a strong key not even that. Any other holds the last value that its node
 * acknowledged, or read for a client: an owner of a strong key catches up before it answers.
 */
function valueOf(scene: Scene, copy: CopyPicture): string {
  const siblings = scene.keyPicture?.siblings ?? [];
  const isStrong = scene.picture?.keyspace.mode === "strong";
  if (copy.isCurrent && !isStrong) return siblings.length > 1 ? w("versionCount", { count: siblings.length }) : `“${siblings[0]?.value ?? ""}”`;
  const last = scene.requests.findLast(({ verb, legs, coordinator, outcome }) =>
    verb === "put" ? legs.some((leg) => leg.node === copy.node && (leg.syncedUs !== null || leg.answer === "ack")) : isStrong && outcome === "done" && coordinator === copy.node,
  );
  const value = last?.value ?? last?.received?.values[0];
  return value === undefined ? w("older") : `“${value}”`;
}

function stoppedWord(scene: Scene, node: number): string {
  const crash = scene.marks.findLast((mark) => mark.kind === "crash" && mark.node === node);
  return w(crash?.kind === "crash" && crash.how === "wiped" ? "diskLost" : "stopped");
}

/** What each node holds of the lesson's key. */
export function keyCards(scene: Scene, picture: ClusterPicture): Card[] {
  const key = scene.keyPicture;
  const owners = key === null ? [] : (picture.owners[key.partition] ?? []);
  const request = scene.requests.at(-1);
  const isProposed = picture.keyspace.mode === "strong" && request?.verb === "put";
  return picture.nodes.map(({ isRunning, slowMs }, node) => {
    const copy = key?.copies.find((one) => one.node === node);
    const isOwner = owners.includes(node);
    const hintFor = copy?.hintFor ?? null;
    const isHandedTo = request?.coordinator === node && request.entry !== node && isRunning;
    const stoodIn = request?.verb === "get" && request.votes.some((vote) => vote.node === node && vote.hinted);
    const ownerRole = isHandedTo ? (isProposed ? "proposer" : "coordinator") : slowMs > 0 ? "slowOwner" : "owner";
    const role = hintFor !== null ? w("hintFor", { node: nameIn(scene, hintFor) }) : isOwner ? w(ownerRole) : stoodIn ? w("stoodIn") : "";
    const body = !isRunning ? stoppedWord(scene, node) : copy !== undefined ? valueOf(scene, copy) : isOwner ? w("noValue") : "";
    return { role, body, look: hintFor !== null || stoodIn ? "hint" : copy?.isCurrent === false ? "behind" : isOwner ? "owner" : "plain", isStopped: !isRunning };
  });
}

/** Who reaches the watched node, and who has reported it. */
export function probeCards(scene: Scene, picture: ClusterPicture, watched: number): Card[] {
  const holes = { node: nameIn(scene, watched) };
  const down = lastDown(scene, watched, scene.nowUs);
  const reporters = down?.reporters ?? picture.nodes[watched]?.reporters ?? [];
  const reachers = reachersOf(picture, watched);
  return picture.nodes.map(({ isRunning }, node): Card => {
    const plain = { role: "", look: "plain", isStopped: !isRunning } as const;
    if (node === watched) return { ...plain, body: w(down !== null ? "declaredDown" : isRunning ? "countsAsUp" : "stopped") };
    if (reporters.includes(node)) return { ...plain, body: w("reports", holes), look: "alarm" };
    if (reachers.includes(node)) return { ...plain, body: w("reaches", holes), look: "owner" };
    return { ...plain, body: picture.cuts.length > 0 ? w("noLink", holes) : "" };
  });
}
