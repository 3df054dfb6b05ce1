/** The lines that were typed. They may hold a live cluster's data, so they are kept only as long as the tab. */
import { list, text } from "../../engine/readers.ts";

const LINE_COUNT_MAX = 200;
/** A longer line is kept until the next reload only, so that the storage does not fill up. */
const STORED_LENGTH_MAX = 4_096;

export class History {
  readonly #name: string;
  #lines: string[] = [];
  /** How many lines the reader has gone back, and what they were typing before. */
  #back = 0;
  #draft = "";

  constructor(name: string) {
    this.#name = `kvorum.console.${name}`;
    try {
      this.#lines = list(text)(JSON.parse(sessionStorage.getItem(this.#name) ?? "[]"), this.#name);
    } catch {
      // Storage may be forbidden. Then the history begins empty.
    }
  }

  add(lines: readonly string[]): void {
    [this.#back, this.#draft] = [0, ""];
    this.#lines = [...this.#lines, ...lines].filter((line, at, all) => line !== all[at - 1]).slice(-LINE_COUNT_MAX);
    try {
      sessionStorage.setItem(this.#name, JSON.stringify(this.#lines.filter((line) => line.length <= STORED_LENGTH_MAX)));
    } catch {
      // Without storage it lasts until the next reload.
    }
  }

  /** The line to show instead of `current`. */
  move(to: "older" | "newer", current: string): string {
    if (this.#back === 0) this.#draft = current;
    this.#back = Math.max(0, Math.min(this.#lines.length, this.#back + (to === "older" ? 1 : -1)));
    return this.#lines[this.#lines.length - this.#back] ?? this.#draft;
  }
}
