/**
 * What is done to a world by itself, each note at an exact moment: a lesson's demonstration comes out the same every time,
 * however fast it is played.
 */
import type { Note } from "./protocol.ts";

/** One frame then covers any pause between two notes. */
const HURRIED_PACE = 10_000;

export class Score {
  readonly id: number;
  isHurried = false;
  readonly #notes: Note[];
  /** When the next note is played. */
  #dueUs: number;

  constructor(id: number, notes: readonly Note[], nowUs: number) {
    this.id = id;
    this.#notes = [...notes];
    this.#dueUs = nowUs + (notes[0]?.afterUs ?? 0);
  }

  get dueUs(): number {
    return this.#dueUs;
  }

  /** Virtual time to real time, until the next note. */
  get pace(): number {
    if (this.isHurried) return HURRIED_PACE;
    const note = this.#notes[0];
    return note?.showMs === undefined ? 1 : note.afterUs / 1_000 / note.showMs;
  }

  /** The note whose time has come, and is then over; `null` behind the last. */
  next(): Note["act"] | null {
    const note = this.#notes.shift();
    this.#dueUs += this.#notes[0]?.afterUs ?? 0;
    return note?.act ?? null;
  }

  get isOver(): boolean {
    return this.#notes.length === 0;
  }
}
