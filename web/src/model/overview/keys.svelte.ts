/** The state of the Keys view: a search, the hottest keys, and the key that is open. Answers to replaced questions are dropped. */
import { type Answer, type Failure, type HotKeys, type KeyDetail, type KeyPage, type Word, admin } from "../../engine/admin.ts";
import { poll } from "./poll.ts";

export type { KeyDetail, Owner, Version } from "../../engine/admin.ts";

/** A search stops when it has so many more keys, or after so long. It can be continued. */
const FOUND_COUNT = 100;
const SEARCH_MS_MAX = 5_000;
const HOT_EVERY_MS = 5_000;

export interface Search {
  pattern: string;
  /** The pattern has no special characters, so it names one key, which is opened without a search. */
  isName: boolean;
  found: KeyPage["keys"];
  /** Where it goes on; `null` at the end. */
  cursor: string | null;
  isRunning: boolean;
  failure: Failure | null;
}

export interface OpenKey {
  key: Word;
  /** Of the pages up to the shown one. */
  cursors: readonly string[];
  answer: Answer<KeyDetail> | null;
}

export class Keys {
  database = $state(0);
  search = $state.raw<Search | null>(null);
  open = $state.raw<OpenKey | null>(null);
  hot = $state.raw<Answer<HotKeys> | null>(null);

  choose(database: number): void {
    this.database = database;
    this.open = null;
    this.find(this.search?.pattern ?? "");
  }

  find(pattern: string): void {
    const isName = pattern !== "" && !/[*?[\\]/.test(pattern);
    this.search = { pattern, isName, found: [], cursor: "", isRunning: false, failure: null };
    void (isName ? this.show(pattern) : this.findMore());
  }

  async findMore(): Promise<void> {
    if (this.search === null || this.search.isRunning) return;
    let search: Search = { ...this.search, isRunning: true, failure: null };
    const [wanted, until] = [search.found.length + FOUND_COUNT, performance.now() + SEARCH_MS_MAX];
    this.search = search;
    while (search.cursor !== null && search.failure === null && search.found.length < wanted && performance.now() < until) {
      const answer = await admin.keys(this.database, search.pattern, search.cursor);
      if (this.search !== search) return;
      search = answer.ok ? { ...search, found: [...search.found, ...answer.value.keys], cursor: answer.value.cursor } : { ...search, failure: answer.failure };
      this.search = search;
    }
    this.search = { ...search, isRunning: false };
  }

  /** Opens a key at the page of the last cursor. */
  async show(key: Word, cursors: readonly string[] = [""]): Promise<void> {
    // The page before stays in sight until the next one is there.
    const asked: OpenKey = key === this.open?.key ? { ...this.open } : { key, cursors, answer: null };
    this.open = asked;
    const answer = await admin.key(this.database, key, cursors.at(-1) ?? "");
    if (this.open === asked) this.open = { key, cursors, answer };
  }

  /** Follows the hottest keys of a database. Returns what ends that. */
  watchHot(database: number): () => void {
    const end = poll(() => admin.hotKeys(database), HOT_EVERY_MS, (answer) => (this.hot = answer));
    return () => {
      end();
      this.hot = null;
    };
  }
}
