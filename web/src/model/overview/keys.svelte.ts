/** The state of the Keys view: a search, the open key and its last change. Answers to replaced questions are dropped. */
import { type Answer, type Change, type KeyDetail, type Outcome, admin } from "../../engine/admin.ts";
import { type Word, isSameWord } from "../../engine/words.ts";
import { ALL_KEYS, type KeysAddress, hashOf, isPattern } from "./address.ts";
import { beginsLikeJson, indentedJson } from "./readable.ts";
import { Search } from "./search.svelte.ts";

export type { Change, KeyDetail, Owner, Version } from "../../engine/admin.ts";

/** JSON up to this size is read as one page, so that it can be indented. */
const JSON_BYTES_MAX = 1 << 20;

export interface OpenKey {
  key: Word;
  /** Of the pages up to the shown one. */
  cursors: readonly string[];
  answer: Answer<KeyDetail> | null;
}

export interface Changed {
  key: Word;
  kind: Change["kind"];
  /** `null` while it is under way. */
  outcome: Outcome | null;
}

export class Keys {
  address = $state.raw(ALL_KEYS);
  search = $state.raw<Search | null>(null);
  changed = $state.raw<Changed | null>(null);
  /** The key of the address, or else the one that is named like the prefix. */
  #read = $state.raw<OpenKey | null>(null);

  /** That a prefix is no key itself is worth showing only if no key begins with it either. */
  get open(): OpenKey | null {
    const answer = this.#read?.answer;
    const mayExist = answer?.ok === true && (answer.value.held !== null || answer.value.refusal !== null);
    const isNoneFound = this.search?.isRunning === false && this.search.found.length === 0;
    return this.address.key !== null || mayExist || isNoneFound ? this.#read : null;
  }

  isOpen(key: Word): boolean {
    return this.#read !== null && isSameWord(this.#read.key, key);
  }

  /** Shows an address. The search is kept if only the key is another one. */
  go(address: KeysAddress): void {
    if (this.search === null || hashOf({ ...address, key: null }) !== hashOf({ ...this.address, key: null })) {
      this.search?.stop();
      this.search = new Search(address);
      void this.search.findMore();
    }
    this.address = address;
    if (this.changed?.outcome !== null) this.changed = null;
    const key = address.key ?? (address.query === "" || isPattern(address) ? null : address.query);
    this.#read = key === null ? null : { key, cursors: [""], answer: null };
    void this.turn([""]);
  }

  endSearch(): void {
    this.search?.stop();
    this.search = null;
  }

  /** Reads the open key at the page of the last cursor. The page before stays in sight until then. */
  async turn(cursors: readonly string[]): Promise<void> {
    if (this.#read === null) return;
    const asked = { ...this.#read };
    this.#read = asked;
    const answer = await readPage(this.address.database, asked.key, cursors.at(-1) ?? "");
    if (this.#read !== asked) return;
    this.#read = { key: asked.key, cursors, answer };
    if (answer.ok) this.search?.onRead(asked.key, answer.value);
  }

  /** Changes a key, and reads it again whatever the outcome. The outcome is shown even if another key is open by then. */
  async change(key: Word, change: Change): Promise<void> {
    this.changed = { key, kind: change.kind, outcome: null };
    this.changed = { key, kind: change.kind, outcome: await admin.change(this.address.database, key, change) };
    if (this.isOpen(key)) await this.turn([""]);
  }
}

async function readPage(database: number, key: Word, cursor: string): Promise<Answer<KeyDetail>> {
  const textOf = (answer: Answer<KeyDetail>): Word => (answer.ok ? answer.value.held?.elements[0]?.[0] : null) ?? "";
  const page = await admin.key(database, key, cursor);
  const held = page.ok ? page.value.held : null;
  if (cursor !== "" || held?.type !== "string" || held.cursor === null || held.length > JSON_BYTES_MAX || !beginsLikeJson(textOf(page))) return page;
  const whole = await admin.key(database, key, "", JSON_BYTES_MAX);
  return indentedJson(textOf(whole)) === null ? page : whole;
}
