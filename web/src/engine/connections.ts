/** The page's Redis connections to one simulated cluster. */
import type { BytesReply, ClusterClient } from "kvorum";
import type { Cluster } from "./cluster.ts";
import { errorOf, isAnswer } from "./errors.ts";
import type { Call, Post } from "./protocol.ts";
import { type CallResult, NO_REPLY, type Reply, canBlock } from "./reply.ts";

/** Slow motion follows a call for so long. A blocking command may wait for ever. */
const FOLLOW_US = 1_000_000;

export class Connections {
  readonly #post: (post: Post) => void;
  readonly #clients = new Map<number, ClusterClient>();
  /** Calls without a reply, and when each began. */
  readonly #pending = new Map<Call, number>();

  constructor(post: (post: Post) => void) {
    this.#post = post;
  }

  /** Sends the command at once, and posts its reply when the cluster has run that far. */
  async call(cluster: Cluster, call: Call): Promise<void> {
    const { connection, through, words } = call;
    // What is done to a cluster happens a microsecond later.
    const atUs = cluster.now + 1;
    this.#pending.set(call, atUs);
    this.#post({ kind: "called", atUs, node: through, connection: String(connection), words });
    try {
      const client = this.#clients.get(connection) ?? cluster.client(through);
      this.#clients.set(connection, client);
      this.#end(call, { outcome: "done", reply: replyOf(await client.callBytes(words, { run: false })) });
    } catch (error) {
      const { code, refusal, message } = errorOf(error);
      if (!isAnswer(code)) throw error;
      const outcome = code === "IN_DOUBT" ? "unknown" : "notDone";
      const isLost = refusal === null && message.includes("the connection");
      this.#end(call, isLost ? { outcome, reply: null, cause: "unreachable" } : { outcome, reply: { kind: "error", text: message } });
    }
  }

  disconnect(connection: number): void {
    const client = this.#clients.get(connection);
    this.#clients.delete(connection);
    client?.disconnect();
  }

  /** Closes blocked connections before a replay. They cannot be cancelled there, and would take the next element that is pushed. */
  disconnectBlocked(): void {
    for (const { connection, words } of this.#pending.keys()) {
      if (canBlock(new TextDecoder().decode(words[0]).toUpperCase())) this.disconnect(connection);
    }
  }

  isFollowed(nowUs: number): boolean {
    return [...this.#pending.values()].some((atUs) => nowUs - atUs < FOLLOW_US);
  }

  /** The cluster has ended or is replaced, so no reply will come. */
  abandon(): void {
    for (const call of this.#pending.keys()) this.#end(call, NO_REPLY);
    this.#clients.clear();
  }

  #end(call: Call, result: CallResult): void {
    const startedUs = this.#pending.get(call);
    if (startedUs === undefined) return;
    this.#pending.delete(call);
    this.#post({ kind: "replied", id: call.id, startedUs, result });
  }
}

function replyOf(value: BytesReply): Reply {
  if (value === null) return { kind: "nil" };
  if (typeof value === "string") return { kind: "status", text: value };
  if (typeof value !== "object") return { kind: "integer", text: String(value) };
  if (Array.isArray(value)) return { kind: "array", items: value.map(replyOf) };
  return value instanceof Uint8Array ? { kind: "bulk", bytes: value } : { kind: "error", text: value.message };
}
