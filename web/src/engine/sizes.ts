/** The sizes of databases in `/status`. */
import { amount, entries, list, maybe, object, orNull, text } from "./readers.ts";

export interface DatabaseSize {
  keys: number;
  /** Only strong databases count them. */
  bytes: number | null;
  /** The owners of a single database. */
  nodes?: string[];
}

export const sizes = entries(object<DatabaseSize>({ keys: amount, bytes: orNull(amount), nodes: maybe(list(text)) }));
