/**
 * Pictures of a live node come over a network: every field is looked at before it is believed. Sizes are bounded by the
 * length of the message, which the engine bounds.
 */
import type {
  ClusterPicture,
  CollectionPicture,
  CopyPicture,
  HintPicture,
  KeyPicture,
  LogPicture,
  MemtablePicture,
  Mode,
  NodePicture,
  NodeState,
  NodeSummary,
  ReadStep,
  Resolve,
  ShardPicture,
  SiblingPicture,
  Suspicion,
  TablePicture,
  WalkStep,
} from "kvorum";
import { amount, flag, list, maybe, object, oneOf, orNull, pair, place, text } from "./readers.ts";
import { type DatabaseSize, sizes } from "./sizes.ts";

const STATES: readonly NodeState[] = ["up", "suspect", "down", "paused", "stopped", "joining", "refilling"];
const RESOLVES: readonly Resolve[] = ["lww", "siblings"];
const MODES: readonly Mode[] = ["available", "strong"];

const nodeSummary = object<NodeSummary>({
  member: orNull(place),
  name: text,
  state: oneOf(STATES),
  isRunning: flag,
  reporters: list(place),
  reportersNeeded: place,
  partitions: place,
  tokens: maybe(list(place)),
  memtableBytes: amount,
  memtableBytesMax: amount,
  hints: place,
  slowMs: amount,
  lossPermille: amount,
  keys: place,
  listen: text,
  admin: text,
});

export const clusterPicture = object<ClusterPicture>({
  nowUs: amount,
  events: amount,
  digest: text,
  epoch: amount,
  keyspace: object<ClusterPicture["keyspace"]>({ n: place, r: place, w: place, resolve: oneOf(RESOLVES), mode: maybe(oneOf(MODES)) }),
  nodes: list(nodeSummary),
  owners: list(list(place)),
  moving: list(place),
  cuts: list(pair),
  suspicions: list(object<Suspicion>({ by: place, of: place, own: flag })),
  requests: object<ClusterPicture["requests"]>({ asked: amount, done: amount }),
});

const table = object<TablePicture>({
  number: amount,
  bytes: amount,
  entries: amount,
  dead: amount,
  first: amount,
  last: amount,
  firstKey: text,
  lastKey: text,
});

const shard = object<ShardPicture>({
  log: object<LogPicture>({
    segment: amount,
    segmentBytes: amount,
    segmentBytesMax: amount,
    issued: amount,
    written: amount,
    synced: amount,
  }),
  memtable: object<MemtablePicture>({
    bytes: amount,
    bytesMax: amount,
    entries: amount,
    frozen: list(amount),
    neighbours: list(object<MemtablePicture["neighbours"][number]>({ key: text, isKey: flag })),
  }),
  levels: list(list(list(table))),
  tableBytes: amount,
  tableCount: amount,
  read: list(
    object<ReadStep>({
      place: oneOf<ReadStep["place"]>(["rows", "memtable", "frozen", "table"]),
      level: maybe(place),
      run: maybe(place),
      table: maybe(amount),
      answer: oneOf<ReadStep["answer"]>(["absent", "found", "no", "falsePositive", "range", "notReached", "damaged"]),
    }),
  ),
  keyAt: orNull(amount),
});

export const nodePicture = object<Omit<NodePicture, "tree">>({
  name: text,
  state: oneOf(STATES),
  shards: list(shard),
  hints: list(object<HintPicture>({ target: place, partition: place, count: place })),
  repair: list(object<NodePicture["repair"][number]>({ partition: place, differs: flag, moving: flag })),
});

export const keyPicture = object<KeyPicture>({
  key: text,
  slot: place,
  partition: place,
  walk: list(
    object<WalkStep>({
      partition: place,
      node: place,
      role: oneOf<WalkStep["role"]>(["owner", "taken", "fallback"]),
      place: orNull(place),
    }),
  ),
  copies: list(
    object<CopyPicture>({
      node: place,
      hintFor: orNull(place),
      siblings: place,
      isCurrent: flag,
      isSynced: flag,
    }),
  ),
  siblings: list(
    object<SiblingPicture>({
      value: orNull(text),
      dot: text,
      actor: text,
      counter: amount,
      stampMs: amount,
      expiresAtMs: orNull(amount),
    }),
  ),
  common: list(object<KeyPicture["common"][number]>({ actor: text, counter: amount })),
  actors: list(text),
  collection: maybe(object<CollectionPicture>({ type: text, length: amount, elements: list(list(text)) })),
});

/** The answer of `GET /picture`. */
export interface Pictures {
  cluster: ClusterPicture | null;
  node: NodePicture | null;
  key: KeyPicture | null;
  /** The mode of the key's database. `null` if there is no such database. */
  keyMode: string | null;
}

export const pictures = object<Pictures>({
  cluster: orNull(clusterPicture),
  node: orNull(nodePicture),
  key: orNull(keyPicture),
  keyMode: orNull(text),
});

/** The first message of an event stream. */
export interface FirstMessage {
  node: string;
  picture: ClusterPicture | null;
}

export const firstMessage = object<FirstMessage>({ node: text, picture: orNull(clusterPicture) });

/** What a node tells each second of what it leaves out. */
export interface Rates {
  sampled: number;
  ms: number;
  events: number;
}

export const rates = object<Rates>({ sampled: amount, ms: amount, events: amount });

/** An entry of the list that `kvorum status` prints. */
export interface Problem {
  code: string;
  severity: string;
  message: string;
  next_step: string;
}

/** What the page uses of `GET /status`. */
export interface Status {
  /** The critical ones first. */
  problems: Problem[];
  /** This and the next three are missing until the node is a member. */
  standalone?: boolean;
  single_databases?: number[];
  databases?: { id: number; mode: string }[];
  sizes?: [string, DatabaseSize][];
  nodes: { name: string; answers: boolean; leaving: boolean; refusing: string | null }[];
}

export const status = object<Status>({
  standalone: maybe(flag),
  single_databases: maybe(list(amount)),
  databases: maybe(list(object<{ id: number; mode: string }>({ id: amount, mode: text }))),
  sizes: maybe(sizes),
  problems: list(object<Problem>({ code: text, severity: text, message: text, next_step: text })),
  nodes: list(object<Status["nodes"][number]>({ name: text, answers: flag, leaving: flag, refusing: orNull(text) })),
});
