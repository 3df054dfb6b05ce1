/** How nodes, times and sizes are called on the page. */
import type { NodeState, NodeSummary } from "kvorum";
import { decimal, list, lookUp, number, t } from "../messages/index.svelte.ts";
import type { Mode, RequestModel, Scene, Verb } from "../model/scene.ts";

const LETTERS = "abcdefghijklmnopqrstuvwxyz";

/** Simulated nodes have letters, that fit into an arc; live ones the names that their operator gave them. */
export function nodeName(mode: Mode, name: string | undefined, index: number): string {
  if (mode === "live") {
    return name ?? `n${String(index)}`;
  }
  return LETTERS[index] ?? name ?? `n${String(index)}`;
}

export function nameIn(scene: Scene, index: number): string {
  return nodeName(scene.mode, scene.picture?.nodes[index]?.name, index);
}

export function namesIn(scene: Scene, nodes: readonly number[]): string[] {
  return nodes.map((node) => nameIn(scene, node));
}

/** An actor is a node's name, with the number of its life after the first: "n0", "n0.2"; a dot has its counter too. */
export function actorName(scene: Scene, actor: string): string {
  const [name] = /^[^.·]+/.exec(actor) ?? [actor];
  const index = scene.picture?.nodes.findIndex((node) => node.name === name) ?? -1;
  return index < 0 ? actor : `${nameIn(scene, index)}${actor.slice(name.length)}`;
}

/** It was a member, handed over what it held, and ended. */
export function hasLeft({ state, member }: NodeSummary): boolean {
  return state === "stopped" && member === null;
}

export function isDown(state: NodeState | undefined): boolean {
  return state === "down" || state === "stopped";
}

export function stateName(node: NodeSummary): string {
  if (hasLeft(node)) return t("state.left");
  if (node.state === "joining" && !node.isRunning) return t("state.unstarted");
  return lookUp(`state.${node.state}`, "state.up");
}

/** What is known of a node that is not simply up, and by whom: it stops first, is suspected then, and is Down when enough have said so. */
export function standingWords(scene: Scene, node: NodeSummary, index: number): string {
  const reporters = list(namesIn(scene, node.reporters));
  switch (node.state) {
    case "down":
      return reporters === "" ? stateName(node) : t("state.downBy", { reporters });
    case "stopped": {
      if (hasLeft(node)) return t("state.left");
      const suspects = (scene.picture?.suspicions ?? []).filter((one) => one.of === index && one.own).map((one) => one.by);
      return suspects.length === 0 ? t("state.stoppedUnknown") : t("state.stoppedSuspected", { suspects: list(namesIn(scene, suspects)) });
    }
    case "suspect":
      return `${stateName(node)}, ${t("node.reports", { count: node.reporters.length, needed: node.reportersNeeded })}`;
    default:
      return stateName(node);
  }
}

export function verbName(verb: Verb): string {
  return t(`verb.${verb}`);
}

/** The Redis command that a request is part of, or else its verb. */
export function requestName({ call, verb }: Pick<RequestModel, "call" | "verb">): string {
  const command = call?.words[0];
  if (command === undefined) return verbName(verb);
  // A blocking pop reads until it finds an element. Such a read is done while the pop still waits.
  return verb === "get" && /^B[LRZ]/.test(command) ? t("verb.check", { command }) : command;
}

export function clock(us: number): string {
  return t("time.clock", { seconds: decimal(us / 1e6, 3) });
}

/** Milliseconds with one digit, as little as a stage of a request needs. */
export function milliseconds(us: number): string {
  const ms = us / 1000;
  return ms >= 100 ? number(Math.round(ms)) : decimal(ms, 1);
}

export function wallClock(ms: number): string {
  const date = new Date(ms);
  const two = (value: number): string => String(value).padStart(2, "0");
  return `${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}.${String(Math.floor(date.getMilliseconds() / 100))}`;
}

/** The same unit for several sizes, so that they can be compared at a glance. */
export function unitOf(most: number): { name: string; bytes: number; digits: number } {
  if (most >= 1 << 30) {
    return { name: "GiB", bytes: 1 << 30, digits: 1 };
  }
  if (most >= 1 << 20) {
    return { name: "MiB", bytes: 1 << 20, digits: 1 };
  }
  return most >= 1024 ? { name: "KiB", bytes: 1024, digits: 1 } : { name: "B", bytes: 1, digits: 0 };
}

export function size(bytes: number, unit = unitOf(bytes)): string {
  const value = bytes / unit.bytes;
  return `${bare(value, unit.digits)} ${unit.name}`;
}

export function bare(value: number, digits: number): string {
  return Number.isInteger(value) || value >= 100 ? number(Math.round(value)) : decimal(value, digits);
}

export function shortDigest(digest: string): string {
  return (digest.slice(0, 12).match(/.{1,4}/g) ?? []).join(" ");
}

/** What a checker found, in words. Faults that the page offers can lose writes; the other checkers find bugs of the store. */
export function brokenPromise(checker: string): string {
  return t(checker === "C2" || checker === "C7" ? "verdict.lost" : "verdict.broken");
}

/** A checker's sentence with the page's names of nodes, and without the numbers that only the checker gives to writes and keys. */
export function violationText(scene: Scene, text: string): string {
  return text.replace(/ \d+ of key k\d+/, "").replace(/\bn(\d+)\b/g, (_, place: string) => nameIn(scene, Number(place)));
}
