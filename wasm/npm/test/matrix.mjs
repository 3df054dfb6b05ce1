/**
 * Which tests of the package and the page run with each value of `KVORUM_TESTS`. A cell under `long` in a `matrix` is in the
 * tier `long`. All other tests are short: in the tier `quick` if their file has that mark, else in `ci`.
 */
import process from "node:process";
import { it as declare } from "node:test";

const RUN = process.env.KVORUM_TESTS ?? "short";
if (!["quick", "ci", "short", "long"].includes(RUN)) throw new Error(`KVORUM_TESTS must be quick, ci, short or long, not "${RUN}"`);

/**
 * Whether a file has tests for this run. Only a matrix has long tests: other files would run their short ones again.
 * @param {string} source
 */
export function hasTests(source) {
  if (RUN === "long") return source.includes('/matrix.mjs"');
  return RUN === "short" || RUN === (/^\/\/ Tier: quick$/m.test(source) ? "quick" : "ci");
}

/**
 * A test of the short run. A file with a matrix uses this one: that of `node:test` would run in both.
 * @param {string} name
 * @param {() => unknown} body
 */
export function it(name, body) {
  if (RUN !== "long") declare(name, body);
}

/**
 * The cells of this run, for a runner that has a loop of its own.
 * @template Cell
 * @param {{ short?: Cell[], long: Cell[] }} cells
 */
export function cellsOf(cells) {
  return cells[RUN === "long" ? "long" : "short"] ?? [];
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
