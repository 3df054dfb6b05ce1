/** The cluster of the package, as far as the worker uses it. */
import type { KeyPicture, NodePicture, Cluster as RealCluster } from "kvorum";
import { errorOf, isRefusal } from "./errors.ts";
import { withoutStandIns } from "./stand-ins.ts";
import type { Fault, Goal, LookedUp, Reproduction } from "./protocol.ts";
import { lastLineUs } from "./script.ts";

/** How far behind its script's last line a run to the end goes, before it is judged: core's `LAST_ANSWERS`, here only for a bar. */
const JUDGEMENT_US = 1_500_000;

/** What is done with it; another that does it serves as well. */
export type Cluster = Pick<
  RealCluster,
  | "client"
  | "commands"
  | "fault"
  | "now"
  | "eventCount"
  | "step"
  | "run"
  | "digest"
  | "script"
  | "options"
  | "verdicts"
  | "inspect"
  | "flights"
  | "subscribe"
  | "close"
>;

/** A picture of one key or node that cannot be taken now (the node is stopped) is no trouble of the whole. */
export function keyPictureOf(cluster: Cluster, key: string, database = 0): KeyPicture | null {
  const picture = unlessRefused(() => cluster.inspect(database === 0 ? { key } : { key, database }));
  return picture === null || (database === 0 && cluster.options().mode !== "strong") ? picture : withoutStandIns(picture);
}

export function nodePictureOf(cluster: Cluster, node: number, key: string | null): NodePicture | null {
  return unlessRefused(() => cluster.inspect(key === null ? { node } : { node, key }));
}

/** Asks a node how it would read each key. */
export function lookUp(cluster: Cluster, node: number, keys: readonly string[]): LookedUp {
  const found: LookedUp = { skipped: 0, fooled: 0, fooledBy: null, inMemory: [], onDisk: [] };
  for (const key of keys) {
    for (const { place, answer } of nodePictureOf(cluster, node, key)?.shards.flatMap(({ read }) => read) ?? []) {
      if (answer === "found") (place === "table" ? found.onDisk : found.inMemory).push(key);
      if (answer === "no") found.skipped += 1;
      if (answer !== "falsePositive") continue;
      found.fooled += 1;
      found.fooledBy ??= key;
    }
  }
  return found;
}

function unlessRefused<T>(take: () => T): T | null {
  try {
    return take();
  } catch (error) {
    if (isRefusal(errorOf(error).code)) return null;
    throw error;
  }
}

/** Does a fault to it, or ends one. */
export function breakIt(cluster: Cluster, fault: Fault): void {
  switch (fault.kind) {
    case "crash":
      return cluster.fault.crash(fault.node, { power: fault.power ?? false });
    case "wipe":
      return cluster.fault.wipe(fault.node);
    case "restart":
      return cluster.fault.restart(fault.node);
    case "drain":
      return cluster.fault.drain(fault.node);
    case "cut":
      return cluster.fault.cut(fault.one, fault.other);
    case "heal":
      return fault.one === null || fault.other === null
        ? cluster.fault.heal()
        : cluster.fault.heal(fault.one, fault.other);
    case "slow":
      return cluster.fault.slow(fault.node, fault.ms);
    case "loss":
      return cluster.fault.loss(fault.node, fault.permille);
  }
}

/** What makes the same state again. */
export function reproductionOf(cluster: Cluster): Reproduction {
  return {
    options: cluster.options(),
    script: cluster.script(),
    events: cluster.eventCount,
    digest: cluster.digest(),
  };
}

/** How far a run to a goal is: by events, or by virtual time up to the last line of the script and its judgement. */
export function partOf(cluster: Cluster, goal: Goal): () => number {
  const { now, eventCount } = cluster;
  const done = (is: number, from: number, to: number): number => (to <= from ? 1 : Math.min(1, (is - from) / (to - from)));
  if ("events" in goal) return () => done(cluster.eventCount, eventCount, goal.events);
  const until = goal.until === "end" ? lastLineUs(cluster.script()) + JUDGEMENT_US : goal.until;
  return () => done(cluster.now, now, until);
}

