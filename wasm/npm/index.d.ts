/**
 * Kvorum in JavaScript: an embedded key-value store, and a whole simulated cluster, both of the very core that the
 * server runs.
 *
 * Units: virtual times are microseconds since the start of the world unless a name says `Ms`. Seeds and hashes are
 * bigint or hex text, never number.
 */
/// <reference lib="esnext.disposable" />

/** An instance of a global class, if the project has types for it: those of the DOM or of Node. These types need neither. */
type Global<Name extends string> = typeof globalThis extends Record<Name, { prototype: infer Instance }> ? Instance : object;

// ---------------------------------------------------------------------------------------------- loading and errors

/** Where the WebAssembly module comes from, if not from beside the package: bytes, a module, a response or an URL. */
export interface LoadOptions {
  wasm?: ArrayBuffer | ArrayBufferView | CompiledModule | Global<"Response"> | Promise<Global<"Response">> | Global<"URL"> | string;
}

/** A `WebAssembly.Module`, which has no members. */
interface CompiledModule {}

/** Loads `kvorum.wasm` once. `open` and `create` load what they need themselves; give `wasm` before the first of them. */
export function load(options?: LoadOptions): Promise<void>;

/** What the caller can do about it is in `code`; what happened is in `message`. */
export type KvorumErrorCode =
  | "INVALID_ARGUMENT" // not done: a wrong key, value or option; the message names it and its limit
  | "CLOSED" // not done: the store or cluster was closed
  | "NOT_DONE" // not done: too few nodes, overloaded, too late; may be tried again if `retryable`
  | "IN_DOUBT" // nobody knows: it was sent, and too few answered in time
  | "BAD_SCRIPT" // not done: the text is no script; the message names the line
  | "SCRIPT_FULL" // not done: no more can be done to that cluster; create it anew
  | "STORAGE_UNAVAILABLE" // not done: that kind of storage does not exist here, or cannot be used; the message says why
  | "STORAGE_BUSY" // not done: somebody else has the store open, or the tab that has it does not answer
  | "STORAGE_FULL" // not done: no space left; free some and try again
  | "STORAGE_REMOVED" // the files of the open store were removed, with all its data; open it again for an empty one
  | "STORAGE_DAMAGED" // not done: bytes have changed since they were written; nothing was touched
  | "FORMAT_TOO_NEW" // not done: a newer version has written the store; nothing was touched
  | "LOAD_FAILED" // the module could not be loaded or compiled
  | "PANICKED"; // the module has stopped for good; load the page (or start the worker) anew

export class KvorumError extends Error {
  private constructor();
  readonly code: KvorumErrorCode;
  /** The same call may succeed soon. */
  readonly retryable: boolean;
  /** The word by which a node of a cluster refused, as in RESP ("CLUSTERDOWN", "TRYAGAIN", …); `null` if none did. */
  readonly refusal: string | null;
  /** What is wrong with a script, with code BAD_SCRIPT; `null` otherwise. */
  readonly script: ScriptFault | null;
}
/** The first line of a script that is wrong. */
export interface ScriptFault {
  /** Counted from 1. */
  line: number;
  problem: ScriptProblem;
  /** The words that it is wrong with; empty with `tooLong`. */
  found: string;
  /** The most that there may be, with `tooLong` (lines), `noNode` (the last node) and `tooLarge`. */
  most?: number;
}
export type ScriptProblem =
  | "noLine"
  | "tooLong"
  | "noTime"
  | "noAction"
  | "noNode"
  | "noNumber"
  | "tooLarge"
  | "noWord"
  | "noOption";

// ---------------------------------------------------------------------------------------------------- the store

export type Bytes = Uint8Array;
/** Text is taken as UTF-8. */
export type BytesLike = string | Uint8Array;

export type KeyEncoding = "bytes" | "utf8";
export type ValueEncoding = "bytes" | "utf8" | "json";
/** What is written with an encoding, and what is told. */
export interface Written {
  bytes: BytesLike;
  utf8: string;
  /** What `JSON.stringify` takes, but nothing that it would lose, such as a `Map`, a `Set` or `NaN`, at any depth. */
  json: unknown;
}
export interface Told {
  bytes: Bytes;
  utf8: string;
  /** As `JSON.parse` tells it. */
  json: any;
}

/** In memory: what is written is gone when the store is closed. */
export interface StoreOptions extends LoadOptions {
  storage: "memory";
  /** Bytes of a memtable (default 4 MiB). */
  memtableBytes?: number;
}
/** When a write is done, and so what it survives. */
export type Durability =
  | "always" // after its sync: a power cut loses nothing (the default)
  | "interval" // after it was written, and synced every second: a power cut loses about the last second
  | "memory"; // after it was written: a power cut loses what was not synced yet, the end of the process nothing
export interface EncodingOptions<K extends KeyEncoding = KeyEncoding, V extends ValueEncoding = ValueEncoding> {
  /** What keys and values are: "bytes" (the default) takes text as well and tells bytes. */
  keyEncoding?: K;
  valueEncoding?: V;
}
export type OpenOptions<K extends KeyEncoding = KeyEncoding, V extends ValueEncoding = ValueEncoding> = LoadOptions &
  EncodingOptions<K, V> & {
    /** Bytes of a memtable (default 4 MiB). */
    memtableBytes?: number;
  } & ({ storage: "memory" } | KeptOptions);
/** Data that stays. */
export interface KeptOptions {
  /** For "file" the path of a folder, which is made if it is not there; for "opfs" any text. */
  name: string;
  /**
   * "file": a folder in Node, Bun and Deno. "opfs": the private file system of a browser. "auto": the
   * one that is here, and never memory.
   */
  storage: "file" | "opfs" | "auto";
  durability?: Durability;
  /** For "opfs": the address of the package's `lib/worker.js`, if a bundler has not taken it along. */
  worker?: Global<"URL"> | string;
}
export interface DestroyOptions {
  /** As of `Store.open` (default "auto"). */
  storage?: KeptOptions["storage"];
}

/** An aborted call fails with the signal's reason. A write that has begun is done all the same. */
export interface SignalOptions {
  signal?: Global<"AbortSignal">;
}
export interface StorePutOptions extends SignalOptions {
  /** It is gone after so many milliseconds. */
  ttlMs?: number;
}
export interface RangeOptions<K = BytesLike> extends SignalOptions {
  gte?: K;
  gt?: K;
  lt?: K;
  lte?: K;
  prefix?: K;
}
export interface IteratorOptions<K = BytesLike> extends RangeOptions<K> {
  reverse?: boolean;
  limit?: number;
}
export type BatchOperation<K = BytesLike, V = BytesLike> =
  | { type: "put"; key: K; value: V; ttlMs?: number }
  | { type: "del"; key: K };
/**
 * `clear`: keys of the range were removed together. `reset`: changes may have been missed, so read the range again; the watch
 * goes on. What expires is not told.
 */
export type Change<K = Bytes, V = Bytes> =
  | { type: "put"; key: K; value: V }
  | { type: "del"; key: K }
  | { type: "clear" }
  | { type: "reset" };

/** What a store, a sublevel and a snapshot have alike. Keys are in order of their bytes. */
export interface Reader<K extends KeyEncoding = "bytes", V extends ValueEncoding = "bytes"> {
  /** `undefined` if it is not there. */
  get(key: Written[K], options?: SignalOptions): Promise<Told[V] | undefined>;
  has(key: Written[K], options?: SignalOptions): Promise<boolean>;
  getMany(keys: readonly Written[K][], options?: SignalOptions): Promise<(Told[V] | undefined)[]>;
  /** Sees the store as it was when the first entry was asked for. */
  iterator(options?: IteratorOptions<Written[K]>): AsyncIterableIterator<[Told[K], Told[V]]>;
  keys(options?: IteratorOptions<Written[K]>): AsyncIterableIterator<Told[K]>;
  values(options?: IteratorOptions<Written[K]>): AsyncIterableIterator<Told[V]>;
  count(options?: RangeOptions<Written[K]>): Promise<number>;
  /** Lines of JSON, as `kvorum export` writes and `kvorum import --exported` reads them. */
  export(options?: SignalOptions): AsyncIterableIterator<string>;
  sublevel(name: string): Reader<K, V>;
  sublevel<SK extends KeyEncoding = K, SV extends ValueEncoding = V>(name: string, options: EncodingOptions<SK, SV>): Reader<SK, SV>;
}

/** The store as it was. Replaced data stays on the disk until it is closed. */
export interface Snapshot<K extends KeyEncoding = "bytes", V extends ValueEncoding = "bytes"> extends Reader<K, V> {
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** All keys that begin with `!name!`, without that. */
export interface Sublevel<K extends KeyEncoding = "bytes", V extends ValueEncoding = "bytes"> extends Reader<K, V> {
  put(key: Written[K], value: Written[V], options?: StorePutOptions): Promise<void>;
  del(key: Written[K], options?: SignalOptions): Promise<void>;
  /**
   * Replaces a value by what `change` makes of it, atomically across all tabs, and returns the new one. `undefined` stands for a
   * key that is not there, before and after. `change` is called again if somebody else has written the key in between.
   */
  update<New extends Written[V] | undefined>(
    key: Written[K],
    change: (value: Told[V] | undefined) => New | Promise<New>,
    options?: StorePutOptions,
  ): Promise<New>;
  /** All of it or nothing; so are `putMany` and `clear`. */
  batch(operations: readonly BatchOperation<Written[K], Written[V]>[], options?: SignalOptions): Promise<void>;
  putMany(entries: Iterable<readonly [Written[K], Written[V]]>, options?: StorePutOptions): Promise<void>;
  /** Refuses a bound that is present and `undefined`. Without bounds it deletes all keys. */
  clear(options?: RangeOptions<Written[K]>): Promise<void>;
  /** Changes from now on, by whoever has the store open, once they are done. More than 10,000 unread ones become a `reset`. */
  watch(options?: RangeOptions<Written[K]>): AsyncIterableIterator<Change<Told[K], Told[V]>>;
  snapshot(options?: SignalOptions): Promise<Snapshot<K, V>>;
  sublevel(name: string): Sublevel<K, V>;
  sublevel<SK extends KeyEncoding = K, SV extends ValueEncoding = V>(name: string, options: EncodingOptions<SK, SV>): Sublevel<SK, SV>;
}

/** One engine: commit log, memtable, SSTables. Keys to 65,535 bytes, values to 16 MiB. */
export interface KeyValueStore<K extends KeyEncoding = "bytes", V extends ValueEncoding = "bytes"> extends Sublevel<K, V> {
  readonly storage: "memory" | "file" | "opfs";
  /** Sizes and counts of the engine; there may be more in later versions. */
  stats(): Promise<StoreStats>;
  /** Makes durable what was written so far, whatever the durability. */
  flush(): Promise<void>;
  /** Gives back the space of what was removed, replaced or has expired. It may rewrite the whole store; other calls go on. */
  compact(): Promise<void>;
  /** Afterwards every call fails with `CLOSED`. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
export interface StoreStats {
  memtable_bytes: number;
  /** By level, the first one first. */
  tables: number[];
  table_bytes: number[];
  log_bytes: number;
  /** Why writes are refused, if they are. */
  refusing: string | undefined;
}

export interface Store extends KeyValueStore {
  readonly storage: "memory";
}
export class Store {
  private constructor();
  static open(options: StoreOptions): Promise<Store>;
  static open<K extends KeyEncoding = "bytes", V extends ValueEncoding = "bytes">(options: OpenOptions<K, V>): Promise<KeyValueStore<K, V>>;
  /**
   * Removes a store with all its data, if there is one. A folder that is open is refused with `STORAGE_BUSY`. In a browser the
   * store ends with `STORAGE_REMOVED` in all tabs that have it open.
   */
  static destroy(name: string, options?: DestroyOptions): Promise<void>;
}

// --------------------------------------------------------------------------------------------------- the cluster

export type Resolve = "lww" | "siblings";
export type Mode = "available" | "strong";

/**
 * With a seed alone, or with a profile: the run that `kvorum sim --seed` makes, options drawn and faults included. With
 * `nodes` or any other option: a calm cluster whose faults you make yourself.
 */
export interface ClusterOptions extends LoadOptions {
  /** 64 bits; a number must be a safe integer. */
  seed: bigint | string | number;
  /** The kind of run, as for `kvorum sim --profile`: "default", "strong", "queues", … Not for a calm cluster. */
  profile?: string;
  /** 1 to 50 (default 5). */
  nodes?: number;
  /** Replicas of each key, at most `nodes` (default 3, or `nodes` if they are fewer). */
  n?: number;
  /** Answers that a read waits for, at most `n` (default 2, or `n` if that is less). */
  r?: number;
  /** Acknowledgements that a write waits for, at most `n` (default 2, or `n` if that is less). */
  w?: number;
  /** What becomes of concurrent values (default "siblings"). */
  resolve?: Resolve;
  /**
   * What the keys promise (default "available"). "strong": a majority of a key's owners decides one value after another, and
   * without a majority nothing is read or written. Then `r`, `w` and `resolve` are left out.
   */
  mode?: Mode;
  /**
   * All keys of the first strong database have the same owners, so a command may name any keys, as with `--mode redis` (default
   * false). That is database 0 with `mode: "strong"`, and otherwise database 1.
   */
  single?: boolean;
  /**
   * The databases in which a `MULTI`, `MSET`, `DEL` or `RENAME` that cannot be one atomic step is done in parts instead of being
   * refused, as with the server's `--allow-split` (default none).
   */
  allowSplit?: "all" | readonly number[];
  /** How owners are chosen (default "balanced"). "ring" is consistent hashing: the first `n` nodes clockwise. */
  placement?: "balanced" | "ring";
  /** With `placement: "ring"`: the virtual nodes of each node, 1 to 1,024 (default 128). */
  tokens?: number;
  /** Q, a power of two from 64 to 16,384 (default 64). */
  partitions?: number;
  /** Bytes of a memtable: small ones make flushes and compactions happen soon (default 64 KiB). */
  memtableBytes?: number;
  /** A script as `script()` printed it: it is replayed as the cluster runs. Run past its last line to go on from there. */
  script?: string;
  /** Keep packed events for `subscribe` (default true). */
  events?: boolean;
}

export type NodeRef = string | number; // "n0" or 0

/** One value of a key. */
export interface Sibling {
  /** `null` in a tombstone. */
  value: Bytes | null;
  /** Who wrote it and its number there: "n0·3". */
  dot: string;
  expiresAtMs: number | null;
}
export interface ReadResult {
  /** More than one if they are concurrent and the keyspace keeps siblings. */
  siblings: Sibling[];
  /** Hand it to the put that resolves them. `null` when the key was never written. */
  context: string | null;
  /** Answers that were waited for. */
  acks: number;
}
export interface WriteResult {
  acks: number;
  /** How many of them are hints, kept by fallbacks. */
  hinted: number;
}
export interface AskOptions {
  /**
   * `false`: nothing runs now; the promise settles in a later `step` or `run`. By default the cluster runs until the
   * answer has come, and before the first request of a calm one until it has formed.
   */
  run?: boolean;
}
export interface PutOptions extends AskOptions {
  /** From an earlier get through any node. */
  context?: string | null;
  /** Acknowledgements that this write waits for; more than a key has owners means all of them. */
  w?: number;
  ttlMs?: number;
}

export interface GetOptions extends AskOptions {
  /** Answers that this read waits for; more than a key has owners means all of them. */
  r?: number;
}
export interface DelOptions extends AskOptions {
  context?: string | null;
  /** As of a put. */
  w?: number;
}

/** A word of a command. A number is sent as its decimal text. */
export type Argument = BytesLike | number | bigint;
/** A reply in RESP2. Only an integer that no `number` holds exactly is a `bigint`. An error is a part of the reply to `EXEC`. */
export type Reply = string | number | bigint | null | KvorumError | Reply[];
/** The same with bulk strings as bytes. A `string` is a status, such as "OK". */
export type BytesReply = Bytes | string | number | bigint | null | KvorumError | BytesReply[];

/** A command that `call` runs. */
export interface CommandInfo {
  /** In lower case; a subcommand as "xgroup|create". */
  name: string;
  /** Its words, the name among them; negative for a minimum. */
  arity: number;
}

/** One connection to one node; the cluster runs until the answer has come. */
export interface ClusterClient {
  readonly node: string;
  /**
   * Runs a Redis command. Bulk strings are decoded as UTF-8. An error reply rejects with its first word as `refusal`, its whole
   * line as `message`, and the code IN_DOUBT if the command may have taken effect. `T` is the reply that you expect; it is not checked.
   */
  call<T extends Reply = Reply>(command: string, ...args: Argument[]): Promise<T>;
  /** The same for binary values, and for a caller that runs the cluster itself. */
  callBytes(words: readonly Argument[], options?: AskOptions): Promise<BytesReply>;
  /** Closes the connection, which ends a blocking command, a `MULTI` and a `WATCH`. The next call connects again, to the same database. */
  disconnect(): void;
  put(key: BytesLike, value: BytesLike, options?: PutOptions): Promise<WriteResult>;
  get(key: BytesLike, options?: GetOptions): Promise<ReadResult>;
  del(key: BytesLike, options?: DelOptions): Promise<WriteResult>;
}

export interface Faults {
  /** The process dies; `power: true` loses or tears what was not synced as well. */
  crash(node: NodeRef, options?: { power?: boolean }): void;
  /** The machine loses power and its disk; after `restart` the node has nothing, until others bring it in line. */
  wipe(node: NodeRef): void;
  restart(node: NodeRef): void;
  /** No fault: the member hands over what it holds, leaves the cluster, and ends. */
  drain(node: NodeRef): void;
  /** Nothing goes between the two sides any more, in both directions. */
  cut(one: readonly NodeRef[], other: readonly NodeRef[]): void;
  /** Ends all cuts (or those between the two sides). */
  heal(one?: readonly NodeRef[], other?: readonly NodeRef[]): void;
  /** Each message to or from the node takes so much longer; 0 ends it. */
  slow(node: NodeRef, ms: number): void;
  /** So many of a thousand messages to or from the node are lost; 0 ends it. */
  loss(node: NodeRef, permille: number): void;
}

export type Goal =
  | { until: number | "end"; events?: never; budgetMs?: number }
  | { events: number; until?: never; budgetMs?: number };

/** Packed events, laid out as README.md says under "Packed events". The string table's entries are among them. */
export interface EventBatch {
  words: Uint32Array;
}

export class Cluster {
  private constructor();
  static create(options: ClusterOptions): Promise<Cluster>;
  client(node: NodeRef): ClusterClient;
  /** The commands that a client's `call` runs. */
  commands(): CommandInfo[];
  readonly fault: Faults;
  /** Virtual microseconds. */
  readonly now: number;
  /** Things that have happened. */
  readonly eventCount: number;
  /** Does the next thing; `false` if it lies beyond `until` (default: without end). */
  step(until?: number): boolean;
  /**
   * Goes on to a virtual time, to the end of the script and its judgement, to a count of events; or, with `budgetMs`,
   * until so much real time has gone by. `reached` says whether the goal was.
   */
  run(goal: Goal): { reached: boolean };
  /** Hash over all events so far, 32 hex digits. */
  digest(): string;
  /** What was done so far and is still to come: with the same seed and options it makes the same run. */
  script(): string;
  /** Options as they are, for a link. */
  options(): ResolvedOptions;
  verdicts(): Verdict;
  /** The whole cluster, one node, one key. */
  inspect(): ClusterPicture;
  inspect(what: { node: NodeRef; key?: BytesLike }): NodePicture;
  inspect(what: { key: BytesLike; database?: number }): KeyPicture;
  /** Messages under way, packed: `FLIGHT_FIELDS` numbers for each, which say what they are. */
  flights(): Float64Array;
  /** Calls back with the events of each step or run, after it. Returns what ends it. */
  subscribe(listener: (batch: EventBatch) => void): () => void;
  close(): void;
}

export interface ResolvedOptions {
  seed: string;
  nodes: number;
  n: number;
  r: number;
  w: number;
  resolve: Resolve;
  mode?: Mode;
  single?: true;
  /** Absent if no database has it. */
  allowSplit?: "all" | number[];
  /** Both are absent with the balanced placement. */
  placement?: "ring";
  tokens?: number;
  partitions: number;
  memtableBytes: number;
  /** Options were drawn from the seed. */
  drawn: boolean;
}

/** One violation ends a run. */
export interface Violation {
  checker: string; // "C2"
  atUs: number;
  text: string;
}
export interface Verdict {
  violations: Violation[];
  /** Requests that were acknowledged as done, of those asked. */
  acknowledged: number;
  asked: number;
  /** Times that a node was declared Down, all of them with enough reporters unless C8 is violated. */
  downs: number;
  epochs: number;
  /** What the checkers cannot judge before the cluster is at rest: hints that wait, partitions whose owners differ. */
  hintsWaiting: number;
  partitionsDiffering: number;
  /** Whether the script ran to its end and the settled cluster was judged. */
  isFinal: boolean;
  /**
   * Whether lost acknowledged writes and deleted values that came back were looked for: only at the end, and not where
   * nothing is promised of them ("lww" with a W below the majority). It is about `put` and `del`, and false once a `call` has
   * written one of their keys.
   */
  isLossJudged: boolean;
}

// ------------------------------------------------------------------------------------------------------ pictures
// Nodes are named by their place in `ClusterPicture.nodes`.

export type NodeState = "up" | "suspect" | "down" | "paused" | "stopped" | "joining" | "refilling";

export interface ClusterPicture {
  nowUs: number;
  events: number;
  digest: string;
  epoch: number;
  keyspace: { n: number; r: number; w: number; resolve: Resolve; mode?: Mode };
  nodes: NodeSummary[];
  /** By partition: its owners, the primary first. Empty before the cluster was born. */
  owners: number[][];
  /** Partitions under way to other owners. */
  moving: number[];
  /** Links that are cut, from and to. */
  cuts: [number, number][];
  /** Who suspects whom. */
  suspicions: Suspicion[];
  requests: { asked: number; done: number };
}

export interface NodeSummary {
  name: string;
  /**
   * Its number in the cluster, by which events of its machines (kinds from 30) name it; `null` while it is no member.
   * Events of a simulated world (kinds below 30) name nodes by their place.
   */
  member: number | null;
  /** As the others see it, except that `stopped` and `paused` are what is so. */
  state: NodeState;
  /** Its process runs, as far as is known: `crash` and `restart` go by it. */
  isRunning: boolean;
  /** Who reports it, or reported it when it went Down; and how many distinct ones that takes. */
  reporters: number[];
  reportersNeeded: number;
  partitions: number;
  /** The partitions in which its tokens lie, sorted. Absent with the balanced placement. */
  tokens?: number[];
  memtableBytes: number;
  memtableBytesMax: number;
  hints: number;
  slowMs: number;
  lossPermille: number;
  keys: number;
  listen: string;
  admin: string;
}

export interface Suspicion {
  by: number;
  of: number;
  /** By its own failed probes; else it has heard of it. */
  own: boolean;
}

export interface NodePicture {
  name: string;
  state: NodeState;
  shards: ShardPicture[];
  hints: HintPicture[];
  /** Each partition that it holds, with whether its tree differs from another owner's. */
  repair: { partition: number; differs: boolean; moving: boolean }[];
  /**
   * One of its hash trees: of a partition that differs, or else of the key that was asked for, or else any with data. Missing if
   * there is none, or if no other owner runs.
   */
  tree?: TreePicture;
}

/** A node's hash tree of one partition, compared with that of another owner. */
export interface TreePicture {
  partition: number;
  /** The other owner: one whose tree differs, if there is one. */
  other: number;
  /** In hexadecimal. */
  root: string;
  otherRoot: string;
  /** All 32. "empty": neither node has a key there. */
  branches: ("empty" | "same" | "differs")[];
  /** The first branch that differs, or else the first with data. */
  branch: number;
  /** The 32 leaves of that branch. */
  leaves: ("empty" | "same" | "differs")[];
}

export interface ShardPicture {
  log: LogPicture;
  memtable: MemtablePicture;
  /** Level 0 first; a level is a list of sorted runs, newest first. */
  levels: TablePicture[][][];
  tableBytes: number;
  tableCount: number;
  /** How the key that was asked for would be read now; empty without one. */
  read: ReadStep[];
  /** Where that key lies on the axis of keys, from 0 to 1. */
  keyAt: number | null;
}
export interface LogPicture {
  segment: number;
  segmentBytes: number;
  segmentBytesMax: number;
  /** Counted from the start of the engine. */
  issued: number;
  written: number;
  synced: number;
}
export interface MemtablePicture {
  bytes: number;
  bytesMax: number;
  entries: number;
  /** Memtables that are full and wait for their flush, with their bytes. */
  frozen: number[];
  /** Neighbours of the key that was asked for, in order. */
  neighbours: { key: string; isKey: boolean }[];
}
export interface TablePicture {
  number: number;
  bytes: number;
  entries: number;
  /** Part of the entries that are tombstones, 0 to 1. */
  dead: number;
  /** On the axis of keys, 0 to 1. */
  first: number;
  last: number;
  firstKey: string;
  lastKey: string;
}
export interface ReadStep {
  place: "rows" | "memtable" | "frozen" | "table";
  level?: number;
  run?: number;
  table?: number;
  /**
   * `range`: the key lies outside; `no`: the filter's answer; `falsePositive`: the filter said maybe, and the key is not
   * there; `notReached`: found before.
   */
  answer: "absent" | "found" | "no" | "falsePositive" | "range" | "notReached" | "damaged";
}
/** Hints for one member about one partition. */
export interface HintPicture {
  target: number;
  partition: number;
  count: number;
}

export interface KeyPicture {
  key: string;
  slot: number;
  partition: number;
  /**
   * Clockwise: the N owners, all at the key's own partition, then what lies behind it as far as the fallbacks in use;
   * with none in use, as far as the first that could be. One that could not be (Down, say) is named on the way, as
   * `fallback`.
   */
  walk: WalkStep[];
  copies: CopyPicture[];
  /** All that is held anywhere, merged. */
  siblings: SiblingPicture[];
  /** What all siblings have seen, by actor. */
  common: { actor: string; counter: number }[];
  actors: string[];
  /** Only from a server's `/picture`, if the key holds one. */
  collection?: CollectionPicture;
}
export interface CollectionPicture {
  /** As `TYPE` calls it. */
  type: string;
  length: number;
  /** The first ones, each as short texts: a value, a field and its value, a score and a member, or an id with fields and values. */
  elements: string[][];
}
export interface WalkStep {
  partition: number;
  node: number;
  role: "owner" | "taken" | "fallback";
  /** Its place among the owners, from 1. */
  place: number | null;
}
export interface CopyPicture {
  node: number;
  /** For which owner it keeps it as a hint. */
  hintFor: number | null;
  siblings: number;
  /** It has seen all that the merged cell has. */
  isCurrent: boolean;
  /** On the disk for sure. */
  isSynced: boolean;
}
export interface SiblingPicture {
  /** Text if it is UTF-8 and short, else its length: "1,024 bytes". `null` in a tombstone. */
  value: string | null;
  dot: string;
  actor: string;
  counter: number;
  stampMs: number;
  expiresAtMs: number | null;
}

/**
 * `flights()`: `FLIGHT_FIELDS` numbers for each message: id, from, to, kind, sent at, arrives at (µs), request (0: none).
 * What is lost or stops at a cut never is under way: its event `Lost` says so.
 */
export const FLIGHT_FIELDS: 7;
/** Names of message kinds by number, as in events. */
export const MESSAGE_KINDS: Readonly<Record<number, string>>;

// Without this, a declaration file also exports what is not marked so.
export {};
