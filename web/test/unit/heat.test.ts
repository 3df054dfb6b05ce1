import { describe, expect, it } from "vitest";
import { type Heat, heatTable } from "../../src/model/overview/heat.ts";
import {
  loadAddressOf,
  loadHashOf,
} from "../../src/model/overview/load-address.ts";

/** Each partition has its first step, and then six equal ones. */
function heatOf(
  rows: readonly [first: number, recent: number, bytes: number][],
): Heat {
  const partitions = rows.map(([first, recent, bytes], partition) => ({
    partition,
    owners: [partition % 2 === 0 ? "even" : "odd"],
    keys: 1,
    bytes,
    values: [first, ...Array<number>(6).fill(recent)],
  }));
  return {
    step_seconds: 5,
    partitions,
    nodes: [{ name: "even", values: [0, 5] }],
    silent: [],
  };
}

describe("the table of heat", () => {
  const heat = heatOf([
    [900, 0, 1],
    [800, 0, 2],
    [700, 5, 3],
    [0, 40, 4],
    [0, 5, 9],
  ]);
  const listed = (
    ...asked: [order: "load" | "size", count: number, selected: number | null]
  ): number[] =>
    heatTable(heat, ...asked).partitions.map(({ partition }) => partition);

  it("lists the busiest partition of now before past bursts, and always the selected one", () => {
    expect(listed("load", 2, null)).toEqual([3, 0]);
    expect(listed("load", 2, 4)).toEqual([3, 4, 0]);
    expect(listed("size", 2, null)).toEqual([4, 3]);
  });

  it("adds up the others, and the partitions of each node", () => {
    const { partitions, rest, nodes, rate, peak } = heatTable(
      heat,
      "load",
      2,
      null,
    );
    expect([rate, peak, partitions[0]?.share]).toEqual([10, 180, 0.8]);
    expect(partitions[1]?.levels).toEqual([6, 0, 0, 0, 0, 0, 0]);
    expect(rest).toMatchObject({ count: 3, keys: 3, bytes: 14, rate: 2 });
    expect(nodes[0]).toMatchObject({ keys: 3, bytes: 13 });
  });

  it("has no share and no heat while nothing happens", () => {
    const { partitions } = heatTable(heatOf([[0, 0, 0]]), "load", 8, null);
    expect(partitions).toMatchObject([
      { share: 0, levels: Array<number>(7).fill(0) },
    ]);
  });
});

describe("the address of the Load view", () => {
  it("is read as it was written, and a damaged part is left out", () => {
    const address = { database: 3, measure: "time", partition: 0 } as const;
    expect(loadAddressOf(loadHashOf(address))).toEqual(address);
    expect(loadAddressOf("#load?db=x&by=y&partition=-1")).toEqual({
      database: 0,
      measure: "requests",
      partition: null,
    });
  });
});
