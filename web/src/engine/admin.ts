/** The routes of the serving node that the Overview, the Load view and the Keys view use; web/ROUTES.md describes them. */
import { type Heat, type Measure, heat } from "./heat.ts";
import { isRecord } from "./json.ts";
import { type Read, amount, flag, list, maybe, object, oneOf, orNull, text } from "./readers.ts";
import { type DatabaseSize, sizes } from "./sizes.ts";
import { type Word, percentEncoded } from "./words.ts";

export type { Word };

export interface Failure {
  /** `silent`: no node has answered. `forbidden`: the user lacks a right. */
  kind: "silent" | "forbidden" | "refused";
  /** The node's own words, if it has answered. */
  message: string;
}

export type Answer<T> = { ok: true; value: T } | { ok: false; failure: Failure };

export type Change = { kind: "delete" | "persist" } | { kind: "expire"; ttlMs: number };

/** `unchanged`: there was no such key, or no expiry to remove. */
export type Outcome = { kind: "done" | "unchanged" } | { kind: "notDone" | "unknown"; message: string };

export interface Member {
  name: string;
  state: "up" | "suspect" | "down";
  admin: string;
  zone: string;
  version: string | null;
  answers: boolean;
  refilling: boolean;
  leaving: boolean;
  away: boolean;
  refusing: string | null;
  keys: number | null;
  bytes: number | null;
  free_bytes: number | null;
  replicas: number;
  memory_bytes: number | null;
  /** 100 is one core. */
  cpu_percent: number | null;
  clients: number | null;
  /** How far it has come in a join, a move, a refill or a catch-up. */
  progress: { done_bytes: number; total_bytes: number; seconds_left: number | null } | null;
}

export interface ClusterStatus {
  node: string;
  nodes: Member[];
  problems: { code: string; severity: string; message: string; next_step: string; nodes: string[] }[];
  /** These are missing until the node is a member. */
  databases?: { id: number; mode: string; w: number }[];
  /** By the numbers of the databases. */
  sizes?: [string, DatabaseSize][];
  partition_count?: number;
  moving?: number;
}

export interface History {
  step_seconds: number;
  bounds_us: number[];
  /** The oldest first. `p50` and `p99` are indexes into `bounds_us`, or its length for more than the last bound. */
  points: { requests: number; errors: number; p50: number | null; p99: number | null; members: number }[];
  /** The points of each member. */
  nodes: { name: string; points: History["points"] }[];
  silent: string[];
}

export interface SlowCommand {
  node: string;
  age_ms: number;
  took_us: number;
  words: Word[];
  client: string | null;
  /** `null`: it has mostly waited, and then its database, partition and key are not known either. */
  work_us: number | null;
  keyspace: number | null;
  partition: number | null;
  key: Word | null;
  /** So many more commands have waited with it. */
  others: number;
}

export interface SlowLog {
  commands: SlowCommand[];
  silent: string[];
}

export interface CanStop {
  partition_count: number;
  missing: { name: string; why: string }[];
  /** Pairs of members that do not hear each other. */
  broken_links: string[][];
  /** One for each member. */
  stops: { names: string[]; can_stop: boolean; refused_partitions: number[]; has_majority: boolean }[];
}

export interface HotKeys {
  keys: { key: Word; is_prefix: boolean; per_second: number; partition: number }[];
  silent: string[];
}

export interface LargestKeys {
  keys: { key: Word; type: string; length: number; bytes: number }[];
  cursor: number | null;
  progress: number;
}

export interface KeyRow {
  key: Word;
  type: string;
  /** Bytes of a string, or elements. `null`: neither this nor the expiry is known. */
  length: number | null;
  expires_at_ms: number | null;
}

export interface KeyPage {
  keys: KeyRow[];
  now_ms: number;
  progress: number;
  cursor: string | null;
}

export interface Version {
  dot: string;
  stamp_ms: number;
  live: boolean;
  /** -1 for a tombstone. */
  value_bytes: number;
  type?: string;
  length?: number;
}

export interface Owner {
  name: string;
  /** `null`: nothing. */
  holds: { siblings: Version[] } | "no answer" | "damaged" | null;
}

export interface KeyDetail {
  /** `null`: the key has no value, or the read was refused. */
  held: { type: string; length: number; expires_at_ms: number | null; siblings?: number; cursor: string | null; elements: Word[][]; groups?: Word[][] } | null;
  refusal: { code: string; message: string } | null;
  /** `null`: the user may not see them. */
  owners: Owner[] | null;
  now_ms: number;
}

type Item<T extends readonly unknown[] | undefined> = NonNullable<T>[number];

const word: Read<Word> = (value, path) => (typeof value === "string" ? value : object<{ hex: string }>({ hex: text })(value, path));
const element: Read<Word[]> = (value, path) => (Array.isArray(value) ? list(word)(value, path) : [word(value, path)]);
const [count, names] = [orNull(amount), list(text)];

const clusterStatus = object<ClusterStatus>({
  node: text,
  nodes: list(object<Member>({
    name: text, state: oneOf(["up", "suspect", "down"]), admin: text, zone: text, version: orNull(text), answers: flag, refilling: flag,
    leaving: flag, away: flag, refusing: orNull(text), keys: count, bytes: count, free_bytes: count, replicas: amount,
    memory_bytes: count, cpu_percent: count, clients: count,
    progress: orNull(object<NonNullable<Member["progress"]>>({ done_bytes: amount, total_bytes: amount, seconds_left: count })),
  })),
  problems: list(object<Item<ClusterStatus["problems"]>>({ code: text, severity: text, message: text, next_step: text, nodes: names })),
  databases: maybe(list(object<Item<ClusterStatus["databases"]>>({ id: amount, mode: text, w: amount }))),
  sizes: maybe(sizes),
  partition_count: maybe(amount),
  moving: maybe(amount),
});
const points = list(object<Item<History["points"]>>({ requests: amount, errors: amount, p50: count, p99: count, members: amount }));
const history = object<History>({
  step_seconds: amount,
  bounds_us: list(amount),
  points,
  nodes: (value, path) => list(object<Item<History["nodes"]>>({ name: text, points }))(value ?? [], path),
  silent: names,
});
const slowLog = object<SlowLog>({
  commands: list(object<SlowCommand>({
    node: text, age_ms: amount, took_us: amount, words: list(word), client: orNull(text),
    work_us: count, keyspace: count, partition: count, key: orNull(word), others: amount,
  })),
  silent: names,
});
const canStop = object<CanStop>({
  partition_count: amount,
  missing: list(object<Item<CanStop["missing"]>>({ name: text, why: text })),
  broken_links: list(names),
  stops: list(object<Item<CanStop["stops"]>>({ names, can_stop: flag, refused_partitions: list(amount), has_majority: flag })),
});
const hotKeys = object<HotKeys>({ keys: list(object<Item<HotKeys["keys"]>>({ key: word, is_prefix: flag, per_second: amount, partition: amount })), silent: names });
const largestKeys = object<LargestKeys>({
  keys: list(object<Item<LargestKeys["keys"]>>({ key: word, type: text, length: amount, bytes: amount })),
  cursor: count,
  progress: amount,
});
const keyRow = object<KeyRow>({ key: word, type: text, length: count, expires_at_ms: count });
const keyPage = object<KeyPage>({ keys: list(keyRow), now_ms: amount, progress: amount, cursor: orNull(text) });
const version = object<Version>({ dot: text, stamp_ms: amount, live: flag, value_bytes: amount, type: maybe(text), length: maybe(amount) });
const holds: Read<Owner["holds"]> = (value, path) =>
  typeof value === "string" ? oneOf(["no answer", "damaged"])(value, path) : orNull(object<{ siblings: Version[] }>({ siblings: list(version) }))(value, path);
const keyDetail = object<KeyDetail>({
  held: orNull(object<NonNullable<KeyDetail["held"]>>({
    type: text, length: amount, expires_at_ms: count, siblings: maybe(amount), cursor: orNull(text), elements: list(element),
    groups: maybe(list(element)),
  })),
  refusal: orNull(object<NonNullable<KeyDetail["refusal"]>>({ code: text, message: text })),
  owners: orNull(list(object<Owner>({ name: text, holds }))),
  now_ms: amount,
});

/** A node whose status takes longer counts as silent, unless it was slow before. Reads of keys wait for the node's own time limit. */
const STATUS_MS_MAX = 3_000;
const SLOW_STATUS_MS_MAX = 15_000;
const ANSWER_MS_MAX = 40_000;

function send(method: string, path: string, timeoutMs: number): Promise<Response> {
  // Not relative to the document, whose address may hold a login, which `fetch` refuses.
  return fetch(new URL(path, location.origin + location.pathname), { method, signal: AbortSignal.timeout(timeoutMs), cache: "no-store" });
}

/** `code` is `null` if the answer has none, like that of a proxy. */
async function refusalIn(response: Response): Promise<{ code: string | null; message: string }> {
  const type = response.headers.get("content-type") ?? "";
  const said: unknown = type === "application/json" ? await response.json() : null;
  if (isRecord(said) && typeof said["message"] === "string") return { code: typeof said["code"] === "string" ? said["code"] : null, message: said["message"] };
  const plain = type.startsWith("text/plain") ? (await response.text()).trim() : "";
  return { code: null, message: plain || `${String(response.status)} ${response.statusText}` };
}

async function ask<T>(path: string, read: Read<T>, timeoutMs = ANSWER_MS_MAX): Promise<Answer<T>> {
  try {
    const response = await send("GET", path, timeoutMs);
    if (response.ok) return { ok: true, value: read(await response.json(), path) };
    const { message } = await refusalIn(response);
    return { ok: false, failure: { kind: response.status === 401 || response.status === 403 ? "forbidden" : "refused", message } };
  } catch {
    return { ok: false, failure: { kind: "silent", message: "" } };
  }
}

/** The routes whose last answer was late, or did not come in time. */
const slowPaths = new Set<string>();

/** Polls with a short timeout, to notice a stopped node soon. After a slow answer the timeout is longer, so that figures still come. */
async function askStatus<T>(path: string, read: Read<T>): Promise<Answer<T>> {
  const began = performance.now();
  const answer = await ask(path, read, slowPaths.has(path) ? SLOW_STATUS_MS_MAX : STATUS_MS_MAX);
  if (performance.now() - began > STATUS_MS_MAX / 2) slowPaths.add(path);
  else slowPaths.delete(path);
  return answer;
}

/** A write is "not done" only if an answer says so. Without an answer, or with a proxy's error, it may have been done. */
async function write(method: "PUT" | "DELETE", path: string): Promise<Outcome> {
  try {
    const response = await send(method, path, ANSWER_MS_MAX);
    if (response.ok) return { kind: object<{ existed: boolean }>({ existed: flag })(await response.json(), path).existed ? "done" : "unchanged" };
    const { code, message } = await refusalIn(response);
    const isRefused = response.status < 500 || (code !== null && [503, 507].includes(response.status));
    return { kind: isRefused ? "notDone" : "unknown", message };
  } catch {
    return { kind: "unknown", message: "" };
  }
}

export const admin = {
  status: (): Promise<Answer<ClusterStatus>> => askStatus("status?brief=1", clusterStatus),
  history: (isByNode: boolean): Promise<Answer<History>> => askStatus(isByNode ? "history?by=node" : "history", history),
  slowLog: (): Promise<Answer<SlowLog>> => askStatus("slowlog", slowLog),
  canStop: (): Promise<Answer<CanStop>> => askStatus("can-stop", canStop),
  heat: (database: number, measure: Measure): Promise<Answer<Heat>> => askStatus(`keyspace/${String(database)}/heat?measure=${measure}`, heat),
  hotKeys: (database: number, partition: number | null): Promise<Answer<HotKeys>> =>
    askStatus(`keyspace/${String(database)}/hot${partition === null ? "" : `?partition=${String(partition)}`}`, hotKeys),
  slowLogOf: (database: number, partition: number): Promise<Answer<SlowLog>> =>
    askStatus(`slowlog?keyspace=${String(database)}&partition=${String(partition)}`, slowLog),
  largestKeys: (database: number, partition: number, cursor: number): Promise<Answer<LargestKeys>> =>
    ask(`keyspace/${String(database)}/largest?partition=${String(partition)}&cursor=${String(cursor)}`, largestKeys),
  keys: (database: number, by: "prefix" | "pattern", query: string, type: string, cursor: string): Promise<Answer<KeyPage>> =>
    ask(`keyspace/${String(database)}/keys?${by}=${percentEncoded(query)}&type=${type}&details=1&cursor=${cursor}`, keyPage),
  /** `bytes` is the size of a string's page. */
  key: (database: number, key: Word, cursor: string, bytes?: number): Promise<Answer<KeyDetail>> =>
    ask(`keyspace/${String(database)}/key?key=${percentEncoded(key)}&reverse=1&cursor=${cursor}${bytes === undefined ? "" : `&bytes=${String(bytes)}`}`, keyDetail),
  change: (database: number, key: Word, change: Change): Promise<Outcome> => {
    const path = `keyspace/${String(database)}/${change.kind === "delete" ? "key" : "expiry"}?key=${percentEncoded(key)}`;
    return change.kind === "expire" ? write("PUT", `${path}&ttl_ms=${String(change.ttlMs)}`) : write("DELETE", path);
  },
};
