// The JavaScript programs' side of the orders and events that run.py describes.
import { openSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";

export const urls = process.env.QUEUE_URLS.split(" ");
const events = openSync(process.env.QUEUE_EVENTS, "a");

/** One write, so that the lines of several processes do not mix. */
export function record(...words) {
  writeSync(events, `${words.join(" ")}\n`);
}

/** Calls the handler of each order with its number, one after the other. The process ends if one throws. */
export async function obey(handlers) {
  try {
    for await (const line of createInterface({ input: process.stdin })) {
      const [order, number] = line.split(" ");
      await handlers[order](Number(number));
    }
  } catch (error) {
    console.error(error);
    process.exit(1);
  }
  process.exit(0);
}
