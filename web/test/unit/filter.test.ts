import { describe, expect, it } from "vitest";
import { captionsOf } from "../../src/model/lessons/captions.ts";
import { crash, put, wait } from "../../src/model/lessons/step.ts";
import { smallFilter } from "../../src/model/lessons/filter.ts";

const KEYS = Array.from({ length: 500 }, (_, at) => `key:${String(at)}`);

describe("the small Bloom filter", () => {
  it("never rules out a key that it holds", () => {
    const stored = KEYS.slice(0, 4);
    expect(smallFilter(stored, stored).absent).toBeUndefined();
    expect(smallFilter(stored, KEYS).absent).toBeDefined();
  });
});

describe("captions", () => {
  it("begin with their moves, and one tells of a fault at several nodes", () => {
    const captions = captionsOf([put(0, 0, "milk"), crash(50, 1), crash(0, 2), wait(10), crash(10, 3)], 1_000);
    expect(captions.map(({ fromUs, nodes }) => [fromUs, nodes])).toEqual([[1_000, []], [51_000, [1, 2]], [71_000, [3]]]);
  });
});
