/** The health of a live cluster in one word. The nodes decide what is a problem; this only sums up their list. */
import type { Status } from "../engine/pictures.ts";

export type Health = "unknown" | "notServing" | "noWrites" | "critical" | "degraded" | "moving" | "healthy";

/** With one of these problems, requests for some or all keys are refused. */
const NOT_SERVING: readonly string[] = ["no-member", "no-quorum", "majority-lost", "loss-not-accepted"];

/** What counts of a `ClusterPicture`. */
interface Seen {
  keyspace: { w: number };
  nodes: readonly { state: string }[];
  moving: { length: number };
}

/** `status` is `null` while no node has answered `/status` lately. */
export function healthOf(picture: Seen | null, status: Status | null): Health {
  if (status === null) return "unknown";
  const { problems, nodes } = status;
  if (problems.some(({ code }) => NOT_SERVING.includes(code))) return "notServing";
  if (picture === null || nodes.length === 0) return "unknown";
  const refusing = nodes.filter((node) => node.refusing !== null).length;
  const down = picture.nodes.filter(({ state }) => state === "down").length;
  if (refusing > 0 && nodes.length - refusing - down < Math.min(picture.keyspace.w, nodes.length)) return "noWrites";
  if (refusing > 0 || problems.some(({ severity }) => severity === "critical")) return "critical";
  if (problems.length > 0 || nodes.some(({ answers }) => !answers) || picture.nodes.some(({ state }) => state !== "up")) return "degraded";
  return picture.moving.length > 0 || nodes.some(({ leaving }) => leaving) ? "moving" : "healthy";
}
