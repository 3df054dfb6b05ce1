/** What tests in TypeScript take of `matrix.mjs`. */
export function cellsOf<Cell>(cells: { short?: Cell[]; long: Cell[] }): Cell[];
