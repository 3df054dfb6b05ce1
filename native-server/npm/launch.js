#!/usr/bin/env node
// Runs the binary with these arguments, passes signals on, and ends as it does.
// A terminal also signals the binary itself, which takes a quick repeat of a signal for the same one.
import { spawn } from "node:child_process";
import { constants } from "node:os";
import { binaryPath } from "./binary.js";

const LOOK_EVERY_MS = 100;

/** @param {unknown} error */
function fail(error) {
  console.error(`kvorum-server: ${error instanceof Error ? error.message : error}`);
  process.exit(1);
}

/**
 * npm runs a command in a shell, and passes SIGTERM on only to that. Debian's shell then ends without telling its child.
 * Any other parent may end on purpose, as with `nohup` or a script that has an `&`.
 * @param {() => void} ended Called again and again once the shell is gone.
 */
function watchShellOfNpm(ended) {
  if (!/^["']?kvorum-server\b[^&]*$/.test(process.env.npm_lifecycle_script ?? "")) return;
  const parent = process.ppid;
  setInterval(() => process.ppid !== parent && ended(), LOOK_EVERY_MS).unref();
}

try {
  const child = spawn(binaryPath(), process.argv.slice(2), { stdio: "inherit" }).on("error", fail);
  let isStopping = false;
  /** @param {NodeJS.Signals} signal */
  const stop = (signal) => {
    isStopping = true;
    child.kill(signal);
  };
  process.on("SIGINT", stop).on("SIGTERM", stop);
  process.on("SIGHUP", () => child.kill("SIGHUP"));
  // A node that is stopping would take a further signal as the order to leave at once.
  watchShellOfNpm(() => isStopping || stop("SIGTERM"));
  child.on("exit", (status, signal) => process.exit(signal ? 128 + constants.signals[signal] : status));
} catch (error) {
  fail(error);
}
