// A stand-in for a Redis with one key of each type, and the password `secret`. It knows the commands that an import sends.
// If the import comes to need another one, add it here.
const ENDS_MS = 4102444800000;
const DATA = new Map([
  ["text", ["string", "v"]],
  ["c:hash", ["hash", ["f", "v"]]],
  ["c:list", ["list", ["a", "b"]]],
  ["c:set", ["set", ["m"]]],
  ["c:zset", ["zset", ["m", "1.5"]]],
  ["c:stream", ["stream", [["5-0", ["f", "v"]]]]],
]);

const typeOf = (key) => DATA.get(key)?.[0] ?? "none";
const valueOf = (key) => DATA.get(key)?.[1] ?? null;
const ofString = (read) => (key) => (typeOf(key) === "string" ? read(valueOf(key)) : new Error("WRONGTYPE no string"));
const onePage = (key) => ["0", valueOf(key)];
const expiry = (now) => (key) => (!DATA.has(key) ? -2 : key === "text" ? ENDS_MS - now() : -1);

const COMMANDS = {
  PING: () => "PONG",
  SELECT: () => "OK",
  HELLO: () => ["server", "redis", "version", "7.0.15", "proto", 2, "mode", "standalone", "role", "master"],
  INFO: () => `role:master\r\ncluster_enabled:0\r\ndb0:keys=${DATA.size},expires=1\r\n`,
  COMMAND: () => [null],
  TIME: () => [String(Math.floor(Date.now() / 1000)), "0"],
  DBSIZE: () => DATA.size,
  SCAN: (...words) => {
    const prefix = words.includes("MATCH") ? words[words.indexOf("MATCH") + 1].replace("*", "") : "";
    return ["0", [...DATA.keys()].filter((key) => key.startsWith(prefix))];
  },
  TYPE: typeOf,
  MEMORY: () => 100,
  PTTL: expiry(Date.now),
  PEXPIRETIME: expiry(() => 0),
  GET: ofString((value) => value),
  STRLEN: ofString((value) => value.length),
  LLEN: (key) => valueOf(key).length,
  LRANGE: (key, from, to) => valueOf(key).slice(Number(from), Number(to) + 1 || undefined),
  HLEN: () => 1,
  HGET: (key) => valueOf(key)[1],
  HSCAN: onePage,
  SCARD: () => 1,
  SISMEMBER: (key, member) => Number(valueOf(key).includes(member)),
  SSCAN: onePage,
  ZCARD: () => 1,
  ZSCORE: (key) => valueOf(key)[1],
  ZSCAN: onePage,
  XLEN: () => 1,
  XRANGE: (key, from) => (from === "-" || parseInt(from) <= 5 ? valueOf(key) : []),
  XINFO: () => ["last-generated-id", "5-0", "groups", 0],
};

function encode(reply) {
  if (reply instanceof Error) return `-${reply.message}\r\n`;
  if (reply === null) return "$-1\r\n";
  if (typeof reply === "number") return `:${reply}\r\n`;
  if (Array.isArray(reply)) return `*${reply.length}\r\n${reply.map(encode).join("")}`;
  return `$${reply.length}\r\n${reply}\r\n`;
}

/** Answers one connection. No argument may have a line end. */
export function serve(socket) {
  let [lines, isLoggedIn] = [[""], false];
  const answer = (name, ...words) => {
    if (name === "AUTH") {
      isLoggedIn = words.at(-1) === "secret";
      return isLoggedIn ? "OK" : new Error("WRONGPASS wrong password");
    }
    if (!isLoggedIn) return new Error("NOAUTH no password");
    return name in COMMANDS ? COMMANDS[name](...words) : new Error("ERR unknown command");
  };
  const firstLength = () => 1 + 2 * Number(lines[0].slice(1));
  socket.on("error", () => socket.destroy());
  socket.on("data", (bytes) => {
    lines.push(...(lines.pop() + bytes).split("\r\n"));
    // The last line is unfinished.
    while (lines.length > firstLength()) {
      const words = lines.splice(0, firstLength()).filter((_, at) => at > 0 && at % 2 === 0);
      socket.write(encode(answer(...words)));
    }
  });
}
