/** The `redis-cli` command that reads a key, ready to be pasted into a POSIX shell. */

export interface Connection {
  /** `HOST:PORT` of a node's Redis port. */
  listen: string;
  isTls: boolean;
  /** `null` if the cluster needs no login. */
  user: string | null;
}

/** Inside single quotes a shell expands nothing. */
function quoted(word: string): string {
  return /^[\w:./@+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** By type: the command that reads the first elements, without its key. */
const FIRST_ELEMENTS = new Map([
  ["list", ["lrange", "0", "9"]],
  ["set", ["sscan", "0"]],
  ["hash", ["hscan", "0"]],
  ["zset", ["zrange", "0", "9", "withscores"]],
  ["stream", ["xrange", "-", "+", "count", "10"]],
]);

export function readCommand({ listen, isTls, user }: Connection, key: string, type = "string"): string {
  const [verb = "get", ...rest] = FIRST_ELEMENTS.get(type) ?? [];
  const colon = listen.lastIndexOf(":");
  const host = listen.slice(0, colon).replace(/^\[(.*)\]$/, "$1");
  const words = [
    ...(host === "127.0.0.1" || host === "" ? [] : ["-h", host]),
    ...["-p", listen.slice(colon + 1)],
    ...(isTls ? ["--tls", "--cacert", "ca.crt"] : []),
    ...(user === null ? [] : ["--user", user, "--askpass"]),
    ...[verb, key, ...rest],
  ];
  return `redis-cli ${words.map(quoted).join(" ")}`;
}
