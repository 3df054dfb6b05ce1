// The examples of the READMEs compile in strict TypeScript, as a reader pastes them into a project.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const own = fileURLToPath(new URL("..", import.meta.url));
const READMES = { package: "README.md", project: "../../README.md", server: "../../native-server/npm/README.md" };

/** @param {string} readme @param {string} language */
function examplesOf(readme, language) {
  const blocks = readFileSync(join(own, readme), "utf8").matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "gms"));
  return [...blocks].map(([, code]) => code);
}

test("the examples of the READMEs compile in strict TypeScript", (context) => {
  const project = mkdtempSync(join(tmpdir(), "kvorum-readme-"));
  context.after(() => rmSync(project, { recursive: true }));
  mkdirSync(join(project, "node_modules"));
  const packages = { kvorum: ".", "kvorum-server": "../../native-server/npm", "@types": "node_modules/@types" };
  for (const [name, path] of Object.entries(packages)) symlinkSync(join(own, path), join(project, "node_modules", name));
  for (const [name, readme] of Object.entries(READMES)) {
    // One program, for later examples use what earlier ones have made. An example in TypeScript stands alone.
    const programs = [examplesOf(readme, "js").join("\n"), ...examplesOf(readme, "ts")];
    assert.notEqual(programs[0], "", `${readme} has examples`);
    programs.forEach((code, index) => writeFileSync(join(project, `${name}-${index}.mts`), code));
  }
  // `tsc --init` switches on these three checks.
  const checks = { strict: true, noUncheckedIndexedAccess: true, exactOptionalPropertyTypes: true };
  const compilerOptions = { ...checks, module: "nodenext", target: "esnext", types: ["node"], skipLibCheck: true, noEmit: true };
  writeFileSync(join(project, "tsconfig.json"), JSON.stringify({ compilerOptions }));
  const tsc = spawnSync(process.execPath, [join(own, "node_modules/typescript/bin/tsc")], { cwd: project, encoding: "utf8" });
  assert.equal(tsc.status, 0, tsc.stdout + tsc.stderr);
});
