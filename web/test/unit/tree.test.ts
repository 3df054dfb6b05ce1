import { describe, expect, it } from "vitest";
import { childrenAround } from "../../src/view/geometry/tree.ts";

function drawn(middle: number, differing: number[]): string {
  const states = Array.from({ length: 32 }, (_, at) =>
    differing.includes(at) ? "differs" : "same",
  );
  return childrenAround(states, middle)
    .map(
      ({ place, name, differs }) =>
        `${place === 0 ? `(${name})` : name}${differs ? "≠" : ""}`,
    )
    .join(" ");
}

describe("the children of a hash tree's node", () => {
  it("are each drawn once, with the one that is followed in the middle", () => {
    expect(drawn(11, [11])).toBe("1–10 11 (12)≠ 13 14–32");
    expect(drawn(0, [0])).toBe("(1)≠ 2 3–32");
    expect(drawn(2, [])).toBe("1 2 (3) 4 5–32");
    expect(drawn(31, [31])).toBe("1–30 31 (32)≠");
  });

  it("hide no difference in a group", () => {
    expect(drawn(4, [4, 20])).toBe("1–3 4 (5)≠ 6 7–32≠");
  });
});
