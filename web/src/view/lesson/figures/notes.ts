/** What a lesson's ring says about each node. */
import type { ClusterPicture, CopyPicture } from "kvorum";
import { reachersOf } from "../../../model/lessons/step.ts";
import type { Scene } from "../../../model/scene.ts";
import type { Note } from "../../figure/note.ts";
import { nameIn } from "../../names.ts";
import type { Tone } from "../../stage/figure.ts";
import { w } from "../text.svelte.ts";

const VALUE_TONES = ["owner", "conflict", "flight", "fourth", "fifth"] as const;

/** A value has one colour wherever it stands. Values take them in the order in which they were written. */
export function toneOf({ requests }: Scene, value: string | null | undefined): Tone {
  const values = [...new Set(requests.flatMap((request) => request.value ?? []))];
  return VALUE_TONES[values.indexOf(value ?? "") % VALUE_TONES.length] ?? "muted";
}

/**
 * A picture tells only whether a copy is current, and of a strong key not even that. Any other holds the last value that its node
 * acknowledged, or read for a client: an owner of a strong key catches up before it answers.
 */
function heldBy(scene: Scene, copy: CopyPicture): Pick<Note, "body" | "tone"> {
  const siblings = scene.keyPicture?.siblings ?? [];
  const isStrong = scene.picture?.keyspace.mode === "strong";
  const isNewest = copy.isCurrent && !isStrong;
  if (isNewest && siblings.length > 1) return { body: w("versionCount", { count: siblings.length }), tone: "muted" };
  const last = scene.requests.findLast(({ verb, legs, coordinator, outcome }) =>
    verb === "put" ? legs.some((leg) => leg.node === copy.node && (leg.syncedUs !== null || leg.answer === "ack")) : isStrong && outcome === "done" && coordinator === copy.node,
  );
  const value = (isNewest ? siblings[0]?.value : (last?.value ?? last?.received?.values[0])) ?? null;
  return { body: value === null ? w("older") : `“${value}”`, tone: toneOf(scene, value) };
}

function stoppedWord(scene: Scene, node: number): string {
  const crash = scene.marks.findLast((mark) => mark.kind === "crash" && mark.node === node);
  return w(crash?.kind === "crash" && crash.how === "wiped" ? "diskLost" : scene.picture?.nodes[node]?.state === "down" ? "declaredDown" : "stopped");
}

/** What each node holds of the lesson's key. */
export function keyNotes(scene: Scene, picture: ClusterPicture): Note[] {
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
    if (!isRunning) return { role, body: stoppedWord(scene, node), tone: "down" };
    if (copy !== undefined) return { role, ...heldBy(scene, copy) };
    return { role, body: isOwner ? w("noValue") : "", tone: stoodIn ? "hint" : isOwner ? "empty" : "plain" };
  });
}

/** Who owns a strong key, and who proposed its last write. A list is too long to stand beside each node. */
export function ownerNotes(scene: Scene, picture: ClusterPicture): Note[] {
  const write = scene.requests.findLast(({ verb, outcome }) => verb === "put" && outcome === "done");
  const owners = picture.owners[write?.partition ?? scene.keyPicture?.partition ?? -1] ?? [];
  return picture.nodes.map(({ isRunning }, node): Note => {
    const role = owners.includes(node) ? w(write?.coordinator === node ? "proposer" : "owner") : "";
    return isRunning ? { role, body: "", tone: role === "" ? "plain" : "owner" } : { role, body: stoppedWord(scene, node), tone: "down" };
  });
}

/** The node that a figure about failures is about: the last that was stopped and still is, else the lesson's own. */
export function watchedNode({ marks, selectedNode }: Scene): number {
  const crash = marks.findLast((mark) => mark.kind === "crash" && mark.toUs === null);
  return crash?.kind === "crash" ? crash.node : (selectedNode ?? 0);
}

/** Who reaches the watched node, and who has reported it. */
export function probeNotes(scene: Scene, picture: ClusterPicture, watched: number): Note[] {
  const holes = { node: nameIn(scene, watched) };
  const verdict = scene.marks.findLast((mark) => (mark.kind === "down" || mark.kind === "up") && mark.of === watched);
  const down = verdict?.kind === "down" ? verdict : null;
  const reporters = down?.reporters ?? picture.nodes[watched]?.reporters ?? [];
  const reachers = reachersOf(picture, watched);
  return picture.nodes.map(({ isRunning }, node): Note => {
    const plain = { role: "", tone: "plain" } as const;
    if (!isRunning) return { ...plain, body: stoppedWord(scene, node), tone: "down" };
    if (node === watched) return { ...plain, body: w(down === null ? "countsAsUp" : "declaredDown") };
    if (reporters.includes(node)) return { ...plain, body: w("reports", holes), tone: "ink" };
    if (reachers.includes(node)) return { ...plain, body: w("reaches", holes), tone: "owner" };
    return { ...plain, body: picture.cuts.some(([from, to]) => from === node && to === watched) ? w("noLink", holes) : "" };
  });
}
