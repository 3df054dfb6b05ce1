import { expect, it } from "vitest";
import { apart } from "../../src/view/geometry/messages.ts";

it("gives no two messages buttons that overlap, and prefers any to a probe", () => {
  const at = (x: number, y: number, glyph: "probe" | "ack") => ({
    point: { x, y },
    flight: { glyph },
  });
  const [probe, ack, beside, below] = [
    at(0, 0, "probe"),
    at(23.7, 0, "ack"),
    at(47, 23, "ack"),
    at(0, 25, "probe"),
  ];
  expect(apart([probe, ack, beside, below], 24)).toEqual([ack, below]);
});
