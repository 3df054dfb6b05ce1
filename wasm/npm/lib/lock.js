import { KvorumError } from "./errors.js";

/**
 * Who has a folder open. Node has no file locks, so each holder listens on a socket of its own in the folder, and whoever
 * comes later knocks at it. The kernel closes the sockets of a process that dies. `core/src/storage/lock.rs` does the same
 * for native programs and says why it is right. Windows has no sockets in folders: there the lock is a named pipe.
 */
const NAME = /^lock-(\d+)-[\da-f]{1,16}$/;
/** Two that begin at the same time may both step back: so many times they try again. */
const TRIES = 6;
const PAUSE_MS = 40;
/** Longest path of a socket that every system takes. */
const PATH_BYTES_MAX = 103;

/** @param {string} name of a file */
export function isLock(name) {
  return NAME.test(name.replace(/^new-/, ""));
}

/**
 * Holds a folder for this process and this store alone. Returns what lets it go, and the path of the lock if that is a file.
 * @param {string} folder
 * @returns {Promise<{ marker: string | null, letGo: () => void }>}
 */
export async function holdFolder(folder) {
  if (process.platform === "win32") return holdByPipe(folder);
  const { fs, net, path, sockets, end, leave } = surroundings(folder);
  try {
    for (let left = TRIES; ; left -= 1) {
      const { name, server } = await listen(net, fs, path, folder, sockets);
      const letGo = () => {
        fs.rmSync(path.join(folder, name), { force: true });
        server.close();
        end();
      };
      const other = await holder(net, fs, path, folder, sockets, name).catch((error) => {
        letGo();
        throw error;
      });
      if (other === null) {
        leave();
        return { marker: path.join(folder, name), letGo };
      }
      fs.rmSync(path.join(folder, name), { force: true });
      server.close();
      if (left === 1) throw inUse(folder, other);
      await new Promise((done) => setTimeout(done, PAUSE_MS * (0.5 + Math.random())));
    }
  } catch (error) {
    end();
    throw error;
  }
}

/**
 * Only one process can listen on a named pipe, and the system closes it when that process dies.
 * @param {string} folder
 */
async function holdByPipe(folder) {
  const [fs, net, { createHash }] = ["node:fs", "node:net", "node:crypto"].map((name) => process.getBuiltinModule(name));
  const id = createHash("sha256").update(fs.realpathSync.native(folder).toLowerCase()).digest("hex").slice(0, 32);
  const server = await listenAt(net, `\\\\.\\pipe\\kvorum-${id}`).catch((error) => {
    throw error.code === "EADDRINUSE" ? inUse(folder, null) : error;
  });
  return { marker: null, letGo: () => void server.close() };
}

/** @param {string} folder @param {string | null} other the number of the holder's process, if it is known */
function inUse(folder, other) {
  const who = other === null ? "this or another process" : other === String(process.pid) ? "this process" : `another process (${other})`;
  const message = `${who} has the store in ${folder} open: close it there first, or give this one a folder of its own`;
  return new KvorumError("STORAGE_BUSY", message, { retryable: true });
}

/** Modules of Node, and a way to the folder that is short enough for a socket. `leave` is for when the lock is held, `end` for later. */
function surroundings(folder) {
  const [fs, net, path] = ["node:fs", "node:net", "node:path"].map((name) => process.getBuiltinModule(name));
  const longest = path.join(folder, `new-lock-${process.pid}-${"0".repeat(16)}`);
  if (new TextEncoder().encode(longest).length <= PATH_BYTES_MAX) return { fs, net, path, sockets: folder, end() {}, leave() {} };
  if (process.platform !== "linux") {
    // A link in a private folder. The system's temporary folder is too long itself on macOS.
    const short = fs.mkdtempSync("/tmp/kvorum-");
    const end = () => fs.rmSync(short, { recursive: true, force: true });
    fs.symlinkSync(folder, path.join(short, "to"));
    return { fs, net, path, sockets: path.join(short, "to"), end, leave: end };
  }
  let opened = fs.openSync(folder, "r");
  const end = () => {
    if (opened !== null) fs.closeSync(opened);
    opened = null;
  };
  return { fs, net, path, sockets: `/proc/self/fd/${opened}`, end, leave() {} };
}

/** Listens in the folder. The socket gets its name when it listens already: a name that refuses is dead for good. */
async function listen(net, fs, path, folder, sockets) {
  const random = crypto.getRandomValues(new Uint8Array(8)).toHex();
  const name = `lock-${process.pid}-${random}`;
  const server = await listenAt(net, path.join(sockets, `new-${name}`));
  try {
    fs.renameSync(path.join(folder, `new-${name}`), path.join(folder, name));
  } catch (error) {
    server.close();
    throw error;
  }
  return { name, server };
}

async function listenAt(net, path) {
  const server = net.createServer((knock) => knock.destroy());
  server.unref();
  await new Promise((done, fail) => {
    server.once("error", fail);
    // Alone: otherwise Node's cluster module would share it with other workers.
    server.listen({ path, exclusive: true }, done);
  });
  return server;
}

/** The process of another holder that lives, or `null`. Removes what dead ones have left. */
async function holder(net, fs, path, folder, sockets, own) {
  for (const name of fs.readdirSync(folder)) {
    const found = name === own ? null : NAME.exec(name);
    if (found === null) continue;
    const answer = await knock(net, path.join(sockets, name));
    if (answer === "ECONNREFUSED") fs.rmSync(path.join(folder, name), { force: true });
    // What cannot be asked may live.
    else if (answer !== "ENOENT") return found[1];
  }
  return null;
}

/** The code of the refusal, or "lives". */
function knock(net, at) {
  return new Promise((done) => {
    const socket = net.connect(at);
    socket.once("connect", () => {
      socket.destroy();
      done("lives");
    });
    socket.once("error", (error) => done(error.code));
  });
}
