/**
 * Type-checks the named JavaScript files by their JSDoc, strictly. `tsc` would also report on the exempt files that they import.
 *
 *   node tests/lint/types.js FILE…
 */
import { fileURLToPath } from "node:url";
import ts from "typescript";

const files = process.argv.slice(2);
const program = ts.createProgram(files, {
  allowJs: true,
  checkJs: true,
  strict: true,
  noUncheckedIndexedAccess: true,
  noEmit: true,
  target: ts.ScriptTarget.ES2023,
  module: ts.ModuleKind.NodeNext,
  lib: ["lib.es2024.d.ts", "lib.esnext.disposable.d.ts", "lib.dom.d.ts", "lib.webworker.d.ts"],
  types: ["node"],
  typeRoots: [fileURLToPath(new URL("node_modules/@types", import.meta.url))],
});
const problems = [...program.getOptionsDiagnostics(), ...program.getGlobalDiagnostics()];
for (const file of files) {
  const source = program.getSourceFile(file);
  if (source) problems.push(...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source));
}
process.stdout.write(
  ts.formatDiagnostics(problems, { getCanonicalFileName: (name) => name, getCurrentDirectory: process.cwd, getNewLine: () => "\n" }),
);
process.exitCode = problems.length > 0 ? 1 : 0;
