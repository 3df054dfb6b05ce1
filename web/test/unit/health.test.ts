import { describe, expect, it } from "vitest";
import type { Status } from "../../src/engine/pictures.ts";
import { healthOf } from "../../src/model/health.ts";
import { RequestRate } from "../../src/model/request-rate.ts";
import { cluster } from "./pictures.ts";

const problem = (code: string, severity: string) => ({ code, severity, message: "", next_step: "" });
const nodes = (...parts: Partial<Status["nodes"][number]>[]): Status["nodes"] =>
  [0, 1, 2].map((place) => ({ name: `n${String(place)}`, answers: true, leaving: false, refusing: null, ...parts[place] }));
const FULL = { refusing: "the disk is full" };

describe("the health of three members that are all up", () => {
  it.each<[string, Status | null]>([
    ["unknown", null],
    ["healthy", { problems: [], nodes: nodes() }],
    ["moving", { problems: [], nodes: nodes({ leaving: true }) }],
    ["degraded", { problems: [problem("a-later-code", "warning")], nodes: nodes() }],
    ["degraded", { problems: [], nodes: nodes({ answers: false }) }],
    ["critical", { problems: [problem("clock", "critical")], nodes: nodes() }],
    ["critical", { problems: [], nodes: nodes(FULL) }],
    ["noWrites", { problems: [problem("disk-full", "critical")], nodes: nodes(FULL, FULL) }],
    ["notServing", { problems: [problem("no-quorum", "critical")], nodes: nodes() }],
  ])("is %s by their status (%#)", (health, status) => {
    expect(healthOf(cluster(3), status)).toBe(health);
  });

  it("is noWrites with one full disk once another member is down", () => {
    const picture = { ...cluster(3), nodes: [{ state: "up" }, { state: "up" }, { state: "down" }] };
    expect(healthOf(picture, { problems: [], nodes: nodes(FULL) })).toBe("noWrites");
  });
});

describe("the rate of requests", () => {
  it("follows the counters, and begins anew when the node does", () => {
    const rate = new RequestRate();
    const add = (seconds: number, asked: number, done: number): void => rate.add({ nowUs: seconds * 1e6, requests: { asked, done } });
    add(10, 5_000, 5_000);
    expect(rate.perSecond()).toBeNull();
    add(10.5, 5_050, 5_010);
    expect(rate.perSecond()).toEqual({ asked: 100, failed: 80 });
    add(13, 5_050, 5_010);
    expect(rate.perSecond()).toEqual({ asked: 0, failed: 0 });
    add(1, 3, 3);
    expect(rate.perSecond()).toBeNull();
  });
});
