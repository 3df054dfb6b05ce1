/** Where the page's address says to begin: at a link's moment, a lesson, a live cluster, or a seed. */
import type { Reason, Trouble, WorldOptions } from "../engine/protocol.ts";
import { LESSON_NAMES, type LessonName, lessonNamed } from "./lesson-names.ts";
import type { Scene } from "./scene.ts";

export const PREFIX = "#v1.";
export const LESSON_PREFIX = "#lesson=";
const SEED_MAX = (1n << 64n) - 1n;

export interface Link {
  world: WorldOptions;
  script: string | null;
  events: number | null;
  /** What must come out, if the same build reads it. */
  digest: string | null;
  key: string | null;
  /** That of the key, if it is not 0. */
  database?: number;
  node: number | null;
  /** Quorums that the page asks for, where they are not the keyspace's own. */
  quorum: { r: number; w: number } | null;
  language: "en" | "ko" | null;
  view: Scene["view"] | null;
}

/** Where a page begins. */
export type Start =
  | { kind: "world"; link: Link }
  | { kind: "live"; address: string }
  | { kind: "lesson"; name: LessonName }
  | { kind: "trouble"; trouble: Trouble }
  /** The simulated cluster, whoever serves the page and whatever it remembers. */
  | { kind: "play" }
  /** The address says nothing. */
  | { kind: "default" };

export type Parsed<T> = { ok: true; value: T } | { ok: false; reason: Reason };

export const good = <T>(value: T): Parsed<T> => ({ ok: true, value });
export const bad = (code: Reason["code"], holes: Reason["holes"] = {}): { ok: false; reason: Reason } => ({ ok: false, reason: { code, holes } });

/** Reads where to begin from the page's address. */
export async function startOf(location: { hash: string; search: string }): Promise<Start> {
  const { hash } = location;
  if (hash.length > 1) {
    const lesson = hash.startsWith(LESSON_PREFIX) ? hash.slice(LESSON_PREFIX.length) : null;
    if (lesson !== null) {
      const name = lessonNamed(lesson);
      return name === null ? badLink({ code: "choice", holes: { field: "lesson", choices: LESSON_NAMES.join(", ") } }) : { kind: "lesson", name };
    }
    if (!hash.startsWith(PREFIX)) {
      return /^#v\d+\./.test(hash)
        ? badLink({ code: "laterVersion", holes: {} })
        : badLink({ code: "prefix", holes: {} });
    }
    const { decodeLink } = await import("./link-code.ts");
    const link = await decodeLink(hash.slice(PREFIX.length));
    return link.ok ? { kind: "world", link: link.value } : badLink(link.reason);
  }
  const query = new URLSearchParams(location.search);
  const address = query.get("live");
  if (address !== null) {
    const parsed = parseAddress(address);
    return parsed.ok ? { kind: "live", address: parsed.value } : badLink(parsed.reason);
  }
  const seed = query.get("seed");
  if (seed === null) return { kind: query.has("play") ? "play" : "default" };
  const parsed = parseSeed(seed);
  if (!parsed.ok) return { kind: "trouble", trouble: { code: "badSeed", holes: { seed: seed.slice(0, 40) } } };
  return { kind: "world", link: { ...EMPTY, world: { seed: parsed.value } } };
}

function badLink(reason: Reason): Start {
  return { kind: "trouble", trouble: { code: "badLink", holes: {}, reason } };
}

const EMPTY: Omit<Link, "world"> = {
  script: null,
  events: null,
  digest: null,
  key: null,
  node: null,
  quorum: null,
  language: null,
  view: null,
};

/** 64 bits, as decimal or `0x` text. Never a JSON number, which may have lost its last digits before it came here. */
export function parseSeed(value: unknown): Parsed<string> {
  if (typeof value !== "string" || !/^(\d{1,20}|0x[0-9a-f]{1,16})$/i.test(value.trim())) {
    return bad("seed");
  }
  const seed = BigInt(value.trim());
  return seed <= SEED_MAX ? good(seed.toString()) : bad("seed");
}

/** `host:port`, of an admin port. */
export function parseAddress(value: string): Parsed<string> {
  const parts = /^(\[[0-9a-f:.]+\]|[a-z0-9.-]{1,253}):(\d{1,5})$/i.exec(value);
  const port = Number(parts?.[2]);
  return parts !== null && port > 0 && port < 65_536 ? good(value) : bad("address");
}
