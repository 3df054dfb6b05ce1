/**
 * Ports for nodes, by the rule of the Rust tests, which run at the same time: a process owns a block of ports for as long as it
 * listens at the first of them. So nobody takes the port of a node that has not started yet, or was killed and comes back.
 */
import { createServer } from "node:net";

/** Below the ports that a system gives to connections by itself. */
const [FIRST, END] = [22_000, 32_000];
const BLOCK = 32;
const BLOCK_COUNT = Math.floor((END - FIRST) / BLOCK);

/** Of this process's blocks, those not handed out yet. */
const spare = [];

/** `null` if the port is taken. */
function listenAt(port) {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", () => resolve(null)).listen(port, "127.0.0.1", () => resolve(server));
  });
}

async function reserveBlock() {
  for (let block = 0; block < BLOCK_COUNT; block++) {
    const first = FIRST + BLOCK * block;
    const guard = await listenAt(first);
    if (guard === null) continue;
    guard.unref();
    for (let port = first + 1; port < first + BLOCK; port++) spare.push(port);
    return;
  }
  throw new Error(`all blocks of ports from ${FIRST} to ${END} are taken`);
}

/** Ports of this process that nobody listens at. */
export async function freePorts(count) {
  const ports = [];
  while (ports.length < count) {
    if (spare.length === 0) await reserveBlock();
    const port = spare.shift();
    const probe = await listenAt(port);
    if (probe === null) continue;
    await new Promise((resolve) => probe.close(resolve));
    ports.push(port);
  }
  return ports;
}
