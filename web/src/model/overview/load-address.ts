/** The address of the Load view: `#load?db=1&by=time&partition=37`. */
import { MEASURES, type Measure } from "../../engine/heat.ts";

export interface LoadAddress {
  database: number;
  measure: Measure;
  partition: number | null;
}

export function loadHashOf({
  database,
  measure,
  partition,
}: LoadAddress): string {
  const parts = [`db=${String(database)}`];
  if (measure !== "requests") parts.push(`by=${measure}`);
  if (partition !== null) parts.push(`partition=${String(partition)}`);
  return `#load?${parts.join("&")}`;
}

/** A part that is damaged counts as missing: this view changes nothing. */
export function loadAddressOf(hash: string): LoadAddress {
  const query = new URLSearchParams(hash.slice("#load?".length));
  const numberOf = (name: string): number | null =>
    /^\d{1,5}$/.test(query.get(name) ?? "") ? Number(query.get(name)) : null;
  const measure = MEASURES.find((one) => one === query.get("by")) ?? "requests";
  return {
    database: numberOf("db") ?? 0,
    measure,
    partition: numberOf("partition"),
  };
}
