/**
 * Which tests belong to the short run (`make test`) and which to the long one (`make test-long`), for the package and the page.
 * A test is short unless it is a cell under `long` in a `matrix`.
 */
import process from "node:process";
import { it as declare } from "node:test";

const RUN = process.env.KVORUM_TESTS ?? "short";
if (RUN !== "short" && RUN !== "long") throw new Error(`KVORUM_TESTS must be "short" or "long", not "${RUN}"`);

/**
 * A test of the short run. A file with a matrix uses this one: that of `node:test` would run in both.
 * @param {string} name
 * @param {() => unknown} body
 */
export function it(name, body) {
  if (RUN === "short") declare(name, body);
}

/**
 * The cells of this run, for a runner that has a loop of its own.
 * @template Cell
 * @param {{ short?: Cell[], long: Cell[] }} cells
 */
export function cellsOf(cells) {
  return cells[RUN] ?? [];
}

/**
 * One test for each cell of this run.
 * @template Cell
 * @param {{ short?: Cell[], long: Cell[] }} cells
 * @param {(cell: Cell) => string} nameOf
 * @param {(cell: Cell) => unknown} body
 */
export function matrix(cells, nameOf, body) {
  for (const cell of cellsOf(cells)) declare(nameOf(cell), () => body(cell));
}
