/** A store with the face of `abstract-level` databases, for everything that is built on those. */
import {
  AbstractBatchOperation,
  AbstractBatchOptions,
  AbstractChainedBatch,
  AbstractDatabaseOptions,
  AbstractDelOptions,
  AbstractLevel,
  AbstractPutOptions,
} from "abstract-level";
import type { Durability, KeptOptions, LoadOptions } from "./index.js";

/** `createIfMissing: false` and `errorIfExists: true` are refused when it opens. */
export interface KvorumLevelOptions<K = string, V = string> extends AbstractDatabaseOptions<K, V>, LoadOptions {
  /** As of `Store.open` (default "auto"). */
  storage?: "file" | "opfs" | "auto";
  durability?: Durability;
  worker?: KeptOptions["worker"];
  /** Bytes of a memtable (default 4 MiB). */
  memtableBytes?: number;
}
export interface WriteOptions {
  /** Wait until it survives a power cut, whatever the durability. */
  sync?: boolean;
}
export interface TimedOptions {
  /** It is gone after so many milliseconds. */
  ttlMs?: number;
}

export class KvorumLevel<K = string, V = string> extends AbstractLevel<Uint8Array, K, V> {
  /** `name` is a folder's path in Node, and any text in a browser. */
  constructor(name: string, options?: KvorumLevelOptions<K, V>);

  put(key: K, value: V): Promise<void>;
  put<PK = K, PV = V>(key: PK, value: PV, options: AbstractPutOptions<PK, PV> & WriteOptions & TimedOptions): Promise<void>;
  del(key: K): Promise<void>;
  del<PK = K>(key: PK, options: AbstractDelOptions<PK> & WriteOptions): Promise<void>;
  batch(operations: (AbstractBatchOperation<this, K, V> & TimedOptions)[]): Promise<void>;
  batch<PK = K, PV = V>(operations: (AbstractBatchOperation<this, PK, PV> & TimedOptions)[], options: AbstractBatchOptions<PK, PV> & WriteOptions): Promise<void>;
  batch(): AbstractChainedBatch<this, K, V>;
}
