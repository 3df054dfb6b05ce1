/**
 * Clients whose load is uneven: a rate limiter and a job queue get most
 * commands, and a slow script runs now and then.
 */
import { execFile } from "node:child_process";
import { setTimeout as after_ms } from "node:timers/promises";

export const LIMITER = "return redis.call('incr', KEYS[1])";
export const REPORT =
  "--[[ sales report ]] for i = 1, 2e7 do end return redis.call('incr', KEYS[1])";

/** Sends commands through `redis-cli`, and returns what it has printed. */
export function send(node, database, lines, ...flags) {
  return new Promise((resolve) => {
    const words = [
      "-p",
      node.listen.split(":")[1],
      "-n",
      String(database),
      ...flags,
    ];
    const child = execFile("redis-cli", words, (_, printed) =>
      resolve(printed),
    );
    // The node may be down.
    child.stdin
      .on("error", () => undefined)
      .end(lines.map((line) => `${line}\n`).join(""));
  });
}

/**
 * Sends about `rate` commands a second, 86 % of them to two keys. Returns what
 * ends that.
 */
export function startLoad(nodes, database, rate) {
  let isOver = false;
  const commandOf = (number) => {
    if (number % 100 < 58) return `EVAL "${LIMITER}" 1 limit:api`;
    if (number % 100 < 86)
      return number % 2 === 0 ? "LPUSH jobs:mail welcome" : "RPOP jobs:mail";
    return `${number % 3 === 0 ? "SET" : "GET"} user:${String((number * 7_919) % 5_003)}${number % 3 === 0 ? " Ann" : ""}`;
  };
  const repeat = async (everyMs, work) => {
    for (let round = 0; !isOver; round++)
      await Promise.all([work(round), after_ms(everyMs)]);
  };
  const share = Math.round(rate / nodes.length);
  const linesOf = (first) =>
    Array.from({ length: share }, (_, index) => commandOf(first + index));
  const clients = [
    ...nodes.map((node, place) =>
      repeat(1_000, (round) =>
        send(
          node,
          database,
          linesOf((round * nodes.length + place) * share),
          "--pipe",
        ),
      ),
    ),
    repeat(7_000, () =>
      send(nodes[0], database, [`EVAL "${REPORT}" 1 {limit:api}:report`]),
    ),
  ];
  return async () => {
    isOver = true;
    await Promise.all(clients);
  };
}
