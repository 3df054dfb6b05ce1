#!/usr/bin/env node
// Runs the binary with these arguments, passes signals on, and ends as it does.
import { spawn } from "node:child_process";
import { constants } from "node:os";
import { binaryPath } from "./index.js";

/** @param {unknown} error */
function fail(error) {
  console.error(`kvorum-server: ${error instanceof Error ? error.message : error}`);
  process.exit(1);
}

try {
  const child = spawn(binaryPath(), process.argv.slice(2), { stdio: "inherit" }).on("error", fail);
  for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"])) process.on(signal, () => child.kill(signal));
  child.on("exit", (status, signal) => process.exit(signal ? 128 + constants.signals[signal] : status));
} catch (error) {
  fail(error);
}
