/// <reference lib="esnext.disposable" />

/** The path of the `kvorum` binary, to start real nodes in tests. It throws if there is none for this platform. */
export function binaryPath(): string;

/**
 * Starts real nodes on free ports of 127.0.0.1, with their data in a temporary folder, and resolves when all of them serve.
 * The cluster does not keep this process alive, and stops when this process ends, even by SIGKILL.
 */
export function startCluster(options?: ClusterOptions & { nodes?: 3 | undefined }): Promise<Cluster<ThreeNodes>>;
export function startCluster(options?: ClusterOptions): Promise<Cluster>;

type ThreeNodes = readonly [ClusterNode, ClusterNode, ClusterNode];
type SomeNodes = readonly [ClusterNode, ...ClusterNode[]];

export interface ClusterOptions {
  /** How many nodes, from 1 to 16. The default is 3. */
  nodes?: number | undefined;
  /**
   * `"redis"`, the default, is one replicated Redis with 16 databases. `"strong"` stands in for Redis Cluster.
   * `"available"` is a sharded cluster whose database 0 is available, and whose database 1 is strong.
   */
  mode?: "redis" | "strong" | "available" | undefined;
}

export interface Cluster<Nodes extends SomeNodes = SomeNodes> extends AsyncDisposable {
  /** The `url` of the first node. */
  readonly url: string;
  readonly nodes: Nodes;
  /** Resolves when all processes and the data are gone. It may be called again. */
  stop(): Promise<void>;
}

/** One process. Its addresses and its data stay the same through kills and restarts. */
export interface ClusterNode {
  /** `n1`, `n2` and so on. */
  readonly name: string;
  /** For Redis clients: `redis://127.0.0.1:PORT`. */
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** For clients of Redis Cluster, with the mode `"strong"`. */
  readonly clusterPort: number | undefined;
  /** For the HTTP API and the page: `http://127.0.0.1:PORT`. */
  readonly adminUrl: string;
  /** The path of its log, which is removed with the data. */
  readonly log: string;
  /** The id of its process, or `undefined` after `kill()` or `stop()`. */
  readonly pid: number | undefined;
  /** Sends SIGKILL, and resolves when the process is gone. The node stays down until `restart()`. */
  kill(): Promise<void>;
  /** Sends SIGSTOP, and resolves when the process stands still. Its connections stay open. It rejects if the node is down. */
  pause(): Promise<void>;
  /** Sends SIGCONT, and resolves when the node serves again. It rejects if the node is down. */
  resume(): Promise<void>;
  /** Kills the node unless it is down, starts it, and resolves when it serves again. */
  restart(): Promise<void>;
}

export {};
