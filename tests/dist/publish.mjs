// Runs deploy/publish.sh with the real npm against a registry of its own on loopback, which fails once in the middle.
// usage: node publish.mjs EMPTY_FOLDER
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { fileURLToPath } from "node:url";

const [folder = ""] = process.argv.slice(2);
const script = fileURLToPath(new URL("../../deploy/publish.sh", import.meta.url));
const packages = new Map();
let refused = "";

const registry = createServer(async (request, response) => {
  const name = (request.url ?? "").slice(1);
  const known = packages.get(name) ?? { name, versions: {}, "dist-tags": {} };
  if (request.method !== "PUT") return response.writeHead(packages.has(name) ? 200 : 404).end(JSON.stringify(known));
  const sent = await json(request);
  if (name === refused || Object.keys(sent.versions).some((version) => version in known.versions)) return response.writeHead(403).end("{}");
  Object.assign(known.versions, sent.versions);
  Object.assign(known["dist-tags"], sent["dist-tags"]);
  packages.set(name, known);
  response.end("{}");
});
await once(registry.listen(0, "127.0.0.1"), "listening");
const address = `//127.0.0.1:${registry.address().port}/`;
const settings = join(folder, "npmrc");
writeFileSync(settings, `registry=http:${address}\n${address}:_authToken=none\nupdate-notifier=false\ncache=${join(folder, "cache")}\n`);
// No setting of this machine may lead npm to another registry.
const env = { PATH: process.env.PATH, HOME: folder, npm_config_userconfig: settings, npm_config_registry: `http:${address}` };

/** Publishes two packages of that version, and returns the exit status. @param {string} version */
async function publish(version) {
  const tarballs = ["binary", "launcher"].map((name) => {
    mkdirSync(join(folder, "package"), { recursive: true });
    writeFileSync(join(folder, "package/package.json"), JSON.stringify({ name, version }));
    execFileSync("tar", ["-czf", `${name}.tgz`, "package"], { cwd: folder });
    return `${name}.tgz`;
  });
  const [status] = await once(spawn(script, tarballs, { cwd: folder, env, stdio: ["ignore", 2, 2] }), "exit");
  return status;
}
const tags = () => ["binary", "launcher"].map((name) => packages.get(name)?.["dist-tags"]);

refused = "launcher";
assert.notEqual(await publish("1.0.0-rc.1"), 0);
assert.deepEqual(tags(), [{ next: "1.0.0-rc.1" }, undefined]);
refused = "";
assert.equal(await publish("1.0.0-rc.1"), 0, "a second run goes on behind the first upload");
assert.equal(await publish("1.0.0"), 0);
assert.deepEqual(tags(), Array(2).fill({ next: "1.0.0-rc.1", latest: "1.0.0" }));
registry.close();
