/** Sorts the keys that a search has found, and folds those that share a prefix up to a colon. */
import { type Word, percentDecoded, percentEncoded } from "../../engine/words.ts";

/** So few keys are easier to read unfolded. */
const FLAT_COUNT_MAX = 12;
const ORDER = new Intl.Collator("en", { numeric: true });

export type Row<T> = { depth: number; found: T } | { depth: number; prefix: string; word: Word; count: number; isOpen: boolean };

/** Keys that are not text sort by their escaped bytes. */
const nameOf = ({ key }: { key: Word }): string => (typeof key === "string" ? key : percentEncoded(key));

/** The rows of the table. `open` has the prefixes of the groups that the reader has unfolded. */
export function rowsOf<T extends { key: Word }>(keys: readonly T[], open: ReadonlySet<string>, depth = 0): Row<T>[] {
  const names = keys.map(nameOf);
  const [first = ""] = names;
  let shared = 0;
  while (shared < first.length && names.every((name) => name[shared] === first[shared])) shared += 1;
  const groups = new Map<string, T[]>();
  for (const [index, found] of keys.entries()) {
    const name = names[index] ?? "";
    const end = keys.length > FLAT_COUNT_MAX ? name.indexOf(":", shared) + 1 : 0;
    const prefix = end > 0 ? name.slice(0, end) : name;
    const group = groups.get(prefix) ?? [];
    groups.set(prefix, group);
    group.push(found);
  }
  return [...groups]
    .sort(([one], [other]) => ORDER.compare(one, other))
    .flatMap(([prefix, group]): Row<T>[] => {
      if (group.length === 1 || group.length === keys.length) return group.map((found) => ({ depth, found }));
      const isOpen = open.has(prefix);
      const word = group.some(({ key }) => typeof key === "string") ? prefix : percentDecoded(prefix);
      return [{ depth, prefix, word, count: group.length, isOpen }, ...(isOpen ? rowsOf(group, open, depth + 1) : [])];
    });
}
