import { describe, expect, it } from "vitest";
import { jobsOf, move, push, range } from "../../src/model/lessons/jobs.ts";

const PUSHED = { words: push("a", "b"), outcome: "done", reply: 2 } as const;
const TAKE = move("waiting", "working");

describe("the lists of the queue's figure", () => {
  it("change only when a reply says so", () => {
    expect(jobsOf([PUSHED, { words: TAKE, outcome: "done", reply: "a" }])).toEqual({ waiting: ["b"], working: ["a"], done: [] });
    expect(jobsOf([PUSHED, { words: TAKE, outcome: "notDone", reply: "CLUSTERDOWN" }, { words: TAKE, outcome: "running", reply: null }])).toEqual({ waiting: ["a", "b"], working: [], done: [] });
  });

  it.each(["unknown", "replayed"] as const)("are not known after a change that is %s, until they are read", (outcome) => {
    expect(jobsOf([PUSHED, { words: TAKE, outcome, reply: null }, { words: range("working"), outcome: "done", reply: ["a"] }])).toEqual({ waiting: null, working: ["a"], done: [] });
  });
});
