/** The address of the Keys view: `#keys?db=1&q=user:&key=user:42`. */
import { type Word, percentDecoded, percentEncoded } from "../../engine/words.ts";

export interface KeysAddress {
  database: number;
  /** A prefix, or a pattern if it has the special characters of one. */
  query: string;
  /** The query is a prefix in any case. */
  isLiteral: boolean;
  /** One of `TYPES`, or empty for any. */
  type: string;
  key: Word | null;
}

export const TYPES = ["string", "list", "set", "zset", "hash", "stream"];
export const ALL_KEYS: KeysAddress = { database: 0, query: "", isLiteral: false, type: "", key: null };

export function hashOf({ database, query, isLiteral, type, key }: KeysAddress): string {
  const parts = [`db=${String(database)}`];
  if (query !== "") parts.push(`q=${percentEncoded(query)}`);
  if (isLiteral) parts.push("literal=1");
  if (type !== "") parts.push(`type=${type}`);
  if (key !== null) parts.push(`key=${percentEncoded(key)}`);
  return `#keys?${parts.join("&")}`;
}

/** `null` if it is damaged. A guess could open, and then delete, the key of another database. */
export function addressOf(hash: string): KeysAddress | null {
  const parts = hash.slice("#keys?".length).split("&");
  const parameter = (name: string): Word | null => {
    const part = parts.find((one) => one.startsWith(`${name}=`));
    return part === undefined ? null : percentDecoded(part.slice(name.length + 1));
  };
  const [database, query] = [parameter("db") ?? "0", parameter("q") ?? ""];
  if (typeof database !== "string" || !/^\d{1,5}$/.test(database) || typeof query !== "string") return null;
  return { database: Number(database), query, isLiteral: parameter("literal") === "1", type: TYPES.find((one) => one === parameter("type")) ?? "", key: parameter("key") };
}

export function isPattern({ query, isLiteral }: KeysAddress): boolean {
  return !isLiteral && /[*?[\\]/.test(query);
}
