/** A disk whose syncs are slow, and an HTTP server with a store on it: for `server.test.mjs` and `server-bench.mjs`. */
import fs from "node:fs";
import { Agent, createServer, get } from "node:http";

/**
 * Counts the syncs of this process until `end` is called. One in another thread waits for `before`, and fails if that does.
 * @param {(file: number) => Promise<unknown>} before
 * @param {() => void} [block] is called in a sync in this thread
 */
export function watchSyncs(before, block = () => {}) {
  const { fdatasync, fsync, fdatasyncSync, fsyncSync } = fs;
  const counts = { background: 0, blocking: 0, end: () => void Object.assign(fs, { fdatasync, fsync, fdatasyncSync, fsyncSync }) };
  const later = (sync) => (file, done) => {
    counts.background += 1;
    before(file).then(() => sync(file, done), done);
  };
  const now = (sync) => (file) => {
    counts.blocking += 1;
    block();
    sync(file);
  };
  Object.assign(fs, { fdatasync: later(fdatasync), fsync: later(fsync), fdatasyncSync: now(fdatasyncSync), fsyncSync: now(fsyncSync) });
  return counts;
}

/**
 * Serves clients that make so many requests in all, each one after the other.
 * @param {{ clients: number, requests: number }} load
 * @param {() => Promise<unknown>} handle
 */
export async function serveClients({ clients, requests }, handle) {
  const server = createServer((_, response) => handle().then(() => response.end(), () => response.writeHead(500).end()));
  await new Promise((done) => server.listen(0, "127.0.0.1", done));
  const target = { host: "127.0.0.1", port: server.address().port, agent: new Agent({ keepAlive: true }) };
  // A busy machine may leave a connection idle for long.
  server.keepAliveTimeout = 0;
  const request = () =>
    new Promise((done, fail) => {
      get(target, (response) => response.resume().once("end", () => (response.statusCode === 200 ? done() : fail(new Error("a put has failed"))))).once("error", fail);
    });
  let made = 0;
  const client = async () => {
    while ((made += 1) <= requests) await request();
  };
  try {
    await Promise.all(Array.from({ length: clients }, client));
  } finally {
    target.agent.destroy();
    server.close();
  }
}
