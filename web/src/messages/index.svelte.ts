/**
 * The words of the page: a typed lookup with named holes.
 *
 * English names the keys; every other language must have the same keys with the same holes, or it does not compile.
 * English is there at once; another language is loaded when it is asked for.
 */
import { en } from "./en.ts";
import { fill as fillHoles } from "./holes.ts";

export type MessageKey = keyof typeof en;
/** A language that is loaded as a whole has the words of parts, too, see `wordsOf`. */
type Catalog = Readonly<Record<MessageKey, string> & Record<string, string | undefined>>;
export type Language = "en" | "ko";

/** The names in braces of a text, as a union. */
export type HolesOf<Text extends string> = Text extends `${string}{${infer Hole}}${infer Rest}` ? Hole | HolesOf<Rest> : never;
type HolesArgument<Text extends string> = [HolesOf<Text>] extends [never] ? [] : [holes: Record<HolesOf<Text>, string | number>];

export const languages: readonly Language[] = ["en", "ko"];

const loaders: Readonly<Record<Language, () => Promise<Catalog>>> = {
  en: () => Promise.resolve(en),
  ko: async () => (await import("./ko.ts")).ko,
};

class Shown {
  language = $state<Language>("en");
  catalog = $state.raw<Catalog>(en);
}

/** Which language is shown; read by every text. */
export const shown = new Shown();
let wanted: Language = "en";

/** Shows a language as soon as its words are there; if they cannot be loaded, the page stays as it is and this fails. */
export async function show(language: Language): Promise<void> {
  wanted = language;
  const catalog = await loaders[language]();
  // The last wish counts, whichever is loaded first.
  if (wanted === language) {
    shown.language = language;
    shown.catalog = catalog;
  }
}

type CountedBase<Key> = Key extends `${infer Base}.other` ? Base : never;
type CountHoles<Words, Base extends string> = Exclude<HolesOf<Words[keyof Words & `${Base}.${"one" | "other"}`] & string>, "count">;

/** The look-ups for a part of the page that has these English words, and these Korean ones beside those of `ko.ts`. */
export function wordsOf<Words extends Readonly<Record<string, string>>>(english: Words, korean: Readonly<Record<string, string>> = {}) {
  type Key = keyof Words & string;

  /** A key that was put together from data; `fallback` if there is none such. */
  function lookUp(key: string, fallback: Key, holes: Readonly<Record<string, string | number>> = {}): string {
    const known = Object.hasOwn(english, key) ? key : fallback;
    const own = shown.language === "ko" ? korean[known] : undefined;
    return fill(own ?? shown.catalog[known] ?? english[known] ?? known, holes);
  }

  function t<One extends Key>(key: One, ...[holes]: HolesArgument<Words[One]>): string {
    return lookUp(key, key, holes);
  }

  /** By count: "1 sibling", "2 siblings". The hole `count` is the number as it is written here. */
  function tn<Base extends CountedBase<Key>>(
    base: Base,
    count: number,
    ...[holes]: [CountHoles<Words, Base>] extends [never] ? [] : [holes: Record<CountHoles<Words, Base>, string | number>]
  ): string {
    const other: Key = `${base}.other`;
    return lookUp(count === 1 ? `${base}.one` : other, other, { ...(holes ?? {}), count: number(count) });
  }

  return { lookUp, t, tn };
}

export const { lookUp, t, tn } = wordsOf(en);

function fill(text: string, holes: Readonly<Record<string, string | number>>): string {
  return fillHoles(text, (name) => {
    const value = holes[name];
    return typeof value === "number" ? number(value) : value;
  });
}

const formats: Readonly<Record<Language, Intl.NumberFormat>> = {
  en: new Intl.NumberFormat("en"),
  ko: new Intl.NumberFormat("ko"),
};

export function number(value: number): string {
  return formats[shown.language].format(value);
}

export function decimal(value: number, digits: number): string {
  return value.toFixed(digits);
}

/** Names one after another: "a and e", "a, b and e". In Korean only commas: which word joins depends on the last sound. */
export function list(names: readonly string[]): string {
  if (shown.language === "ko" || names.length < 2) {
    return names.join(", ");
  }
  return `${names.slice(0, -1).join(", ")} and ${names.at(-1) ?? ""}`;
}
