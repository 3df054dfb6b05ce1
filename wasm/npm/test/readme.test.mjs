// Tier: quick
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const own = fileURLToPath(new URL("..", import.meta.url));

for (const readme of ["README.md", "../../README.md"]) {
  test(`the examples of ${readme} run, and print what they say`, () => {
    const examples = [...readFileSync(join(own, readme), "utf8").matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code);
    assert.ok(examples.length > 0);
    const project = mkdtempSync(join(tmpdir(), "kvorum-readme-"));
    mkdirSync(join(project, "node_modules"));
    symlinkSync(own, join(project, "node_modules", "kvorum"));
    // One program, for later examples use what earlier ones have made.
    const code = examples.join("\n");
    writeFileSync(join(project, "main.mjs"), code);
    const printed = execFileSync(process.execPath, ["main.mjs"], { cwd: project, encoding: "utf8" });
    const promised = [...code.matchAll(/console\.log\(.*\); \/\/ ([a-z0-9: ]+)$/gm)].map(([, line]) => line);
    assert.ok(promised.length > 0);
    for (const line of promised) assert.ok(printed.split("\n").includes(line), `"${line}" is not printed:\n${printed.slice(0, 500)}`);
    rmSync(project, { recursive: true });
  });
}
