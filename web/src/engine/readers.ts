/** Readers of JSON from a node: each checks a value before it is believed. */
import { isRecord } from "./json.ts";

/** The message is not what this build of the page understands. */
export class Malformed extends Error {}

export type Read<T> = (value: unknown, path: string) => T;

const malformed = (path: string, what: string): never => {
  throw new Malformed(`${path} is no ${what}`);
};

export const text: Read<string> = (value, path) => (typeof value === "string" ? value : malformed(path, "text"));
export const flag: Read<boolean> = (value, path) => (typeof value === "boolean" ? value : malformed(path, "yes or no"));
export const amount: Read<number> = (value, path) =>
  typeof value === "number" && Number.isFinite(value) ? value : malformed(path, "number");
export const place: Read<number> = (value, path) =>
  typeof value === "number" && Number.isInteger(value) && value >= 0 ? value : malformed(path, "place");

export function orNull<T>(read: Read<T>): Read<T | null> {
  return (value, path) => (value === null || value === undefined ? null : read(value, path));
}

export function maybe<T>(read: Read<T>): Read<T | undefined> {
  return (value, path) => (value === null || value === undefined ? undefined : read(value, path));
}

export function list<T>(read: Read<T>): Read<T[]> {
  return (value, path) =>
    Array.isArray(value)
      ? value.map((item: unknown, index) => read(item, `${path}[${index}]`))
      : malformed(path, "list");
}

/** The fields of an object whose names are not known beforehand. */
export function entries<T>(read: Read<T>): Read<[string, T][]> {
  return (value, path) =>
    isRecord(value)
      ? Object.entries(value).map(([name, item]) => [name, read(item, `${path}.${name}`)])
      : malformed(path, "object");
}

export function oneOf<T extends string>(choices: readonly T[]): Read<T> {
  return (value, path) => choices.find((choice) => choice === value) ?? malformed(path, `${choices.join(" or ")}`);
}

export const pair: Read<[number, number]> = (value, path) => {
  const [from, to] = list(place)(value, path);
  return from === undefined || to === undefined ? malformed(path, "pair") : [from, to];
};

/** An object of exactly these fields; others are passed over. A field that is `undefined` is left out. */
export function object<T extends object>(fields: { [K in keyof T]-?: Read<T[K]> }): Read<T> {
  return (value, path) => {
    if (!isRecord(value)) return malformed(path, "object");
    const made: Partial<T> = {};
    for (const name in fields) {
      const part = fields[name](value[name], `${path}.${name}`);
      if (part !== undefined) made[name] = part;
    }
    // Every field was read by its own reader, so the whole is what it says.
    return made as T;
  };
}
