/** A job queue of three Redis lists: its commands, and what their replies have told about the lists. */
import type { CallModel } from "../calls.ts";

export const STAGES = ["waiting", "working", "done"] as const;
export type Stage = (typeof STAGES)[number];

/** The tag in braces gives all three lists the same owners, so that one command can change two of them. */
export const keyOf = (stage: Stage): string => `{q}:${stage}`;

export const push = (...jobs: string[]): string[] => ["RPUSH", keyOf("waiting"), ...jobs];
export const move = (from: Stage, to: Stage): string[] => ["LMOVE", keyOf(from), keyOf(to), "LEFT", "RIGHT"];
export const range = (stage: Stage): string[] => ["LRANGE", keyOf(stage), "0", "-1"];

/** Oldest first. A list is `null` from a change whose reply is missing until it is read again. */
export type Jobs = Record<Stage, readonly string[] | null>;

/** `calls`: all of a run, in which the lists began empty. */
export function jobsOf(calls: readonly Pick<CallModel, "words" | "outcome" | "reply">[]): Jobs {
  const jobs: Jobs = { waiting: [], working: [], done: [] };
  for (const { words: [command, ...rest], outcome, reply } of calls) {
    const named = rest.flatMap((word) => STAGES.filter((stage) => keyOf(stage) === word));
    const [from, to] = named;
    if (from === undefined || outcome === "running" || outcome === "notDone") continue;
    if (command === "LRANGE") {
      if (Array.isArray(reply)) jobs[from] = reply.map(String);
    } else if (outcome !== "done") {
      for (const stage of named) jobs[stage] = null;
    } else if (command === "RPUSH") {
      jobs[from] = jobs[from]?.concat(rest.slice(1)) ?? null;
    } else if (command === "LMOVE" && to !== undefined && typeof reply === "string") {
      jobs[from] = jobs[from]?.slice(1) ?? null;
      jobs[to] = jobs[to]?.concat(reply) ?? null;
    }
  }
  return jobs;
}
