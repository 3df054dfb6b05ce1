/** A Redis connection to the node that served the page: RESP over the WebSocket `/console`. */
import { isRecord } from "./json.ts";
import { type CallResult, type Connection, type ConnectionEvents, NOT_SENT, NO_REPLY, type Reply } from "./reply.ts";
import { ReplyReader, encodeCommand } from "./resp.ts";

/** The node takes no longer message. */
const MESSAGE_BYTES_MAX = 1 << 20;
const EXPLAIN_MS_MAX = 10_000;
/** With these codes the node closes instead of running a command: the login is no longer valid, or the node is busy. */
const REFUSALS = [1008, 1013];

export class ConsoleSocket implements Connection {
  isClosed = false;
  /** Not relative to the document, whose address may hold a login, which `fetch` refuses. */
  readonly #url = new URL("console", location.origin + location.pathname).href;
  readonly #socket = new WebSocket(this.#url.replace(/^http/, "ws"));
  readonly #reader = new ReplyReader();
  readonly #events: ConnectionEvents;
  #hasOpened = false;
  #pending: { words: readonly Uint8Array[]; name: string; repliesLeft: number; first?: Reply; resolve(result: CallResult): void } | null = null;

  constructor(events: ConnectionEvents) {
    this.#events = events;
    this.#socket.binaryType = "arraybuffer";
    this.#socket.onopen = () => {
      this.#hasOpened = true;
      this.#send();
    };
    this.#socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
      try {
        for (const reply of this.#reader.read(new Uint8Array(data))) this.#onReply(reply);
      } catch {
        this.close();
        events.onClose();
      }
    };
    this.#socket.onclose = (event) => void this.#onClose(event);
  }

  call(words: readonly Uint8Array[]): Promise<CallResult> {
    if (this.isClosed) return Promise.resolve(NOT_SENT);
    const name = new TextDecoder().decode(words[0]).toUpperCase();
    return new Promise((resolve) => {
      this.#pending = { words, name, repliesLeft: name.endsWith("UNSUBSCRIBE") ? words.length - 1 : 1, resolve };
      if (this.#hasOpened) this.#send();
    });
  }

  close(): void {
    this.isClosed = true;
    this.#socket.onclose = null;
    this.#socket.close();
    this.#end(this.#hasOpened ? NO_REPLY : NOT_SENT);
  }

  #send(): void {
    if (this.#pending === null) return;
    const bytes = encodeCommand(this.#pending.words);
    for (let at = 0; at < bytes.length; at += MESSAGE_BYTES_MAX) this.#socket.send(bytes.subarray(at, at + MESSAGE_BYTES_MAX));
  }

  #onReply(reply: Reply): void {
    const pending = this.#pending;
    if (pending === null || (reply.kind === "push" && !pending.name.endsWith("SUBSCRIBE"))) return this.#events.onPush(reply);
    // UNSUBSCRIBE replies once for each channel.
    if (pending.first !== undefined) this.#events.onPush(reply);
    pending.first ??= reply;
    if ("items" in reply && --pending.repliesLeft > 0) return;
    this.#end({ outcome: reply.kind === "error" ? outcomeOf(pending.name, reply.text) : "done", reply: pending.first });
  }

  async #onClose({ code, reason }: CloseEvent): Promise<void> {
    const result = this.#hasOpened ? { ...(REFUSALS.includes(code) ? NOT_SENT : NO_REPLY), reply: errorOf(reason) } : await this.#explain();
    this.isClosed = true;
    this.#end(result);
    this.#events.onClose();
  }

  /** A browser does not tell why a handshake failed. The node gives the same refusal to a plain request. */
  async #explain(): Promise<CallResult> {
    try {
      const response = await fetch(this.#url, { cache: "no-store", signal: AbortSignal.timeout(EXPLAIN_MS_MAX) });
      if (response.ok) return { ...NOT_SENT, cause: "handshake" };
      const said: unknown = await response.json().catch(() => null);
      const text = isRecord(said) ? `${String(said["code"])} ${String(said["message"])}` : `${response.status} ${response.statusText}`;
      return { ...NOT_SENT, reply: errorOf(text) };
    } catch {
      return { ...NOT_SENT, cause: "unreachable" };
    }
  }

  #end(result: CallResult): void {
    this.#pending?.resolve(result);
    this.#pending = null;
  }
}

function errorOf(text: string): Reply | null {
  return text === "" ? null : { kind: "error", text };
}

/** What an error says about the effect of a command. */
export function outcomeOf(command: string, error: string): CallResult["outcome"] {
  const isUnavailable = /^(TRYAGAIN|CLUSTERDOWN|NOQUORUM|OOM) /.test(error);
  if (error.startsWith("INDOUBT")) return "unknown";
  // A script that fails keeps what it has written until then, so its error must not be called "not done".
  return command.startsWith("EVAL") && !isUnavailable && !/^(LOADING|NOAPSAFE|NOSCRIPT) /.test(error) ? "done" : "notDone";
}
