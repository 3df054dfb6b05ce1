/**
 * What the stores of released versions hold: how it is written, and how a store is compared with its list. Runs in Node and in
 * a page, and uses the public interface only.
 *
 * A row of a list names a key as `export` does (`key` or `key_hex`), with the `sublevels` that it is in. It has a `value` or
 * `value_hex`, which is there `times` times in a row, and perhaps `expires_at_ms`. Or it says why the key is `gone`.
 */
const { TextDecoder, TextEncoder, setTimeout } = globalThis;

/** No test outlives it. */
const CENTURY_MS = 100 * 365 * 86_400_000;
/** Small memtables, so that little data makes tables. */
export const SMALL = { memtableBytes: 16_384 };

const hexOf = (bytes) => Uint8Array.from(bytes).toHex();
const viewOf = (store, { sublevels = [] }) => sublevels.reduce((view, name) => view.sublevel(name), store);
const keyOf = (row) => bytesOf(row.key, row.key_hex);
const valueOf = (row) => bytesOf(row.value?.repeat(row.times ?? 1), row.value_hex);
const nameOf = (row) => JSON.stringify([...(row.sublevels ?? []), row.key ?? { hex: row.key_hex }]);

function bytesOf(text, hex) {
  return text === undefined ? Uint8Array.fromHex(hex) : new TextEncoder().encode(text);
}

async function all(iterator) {
  const items = [];
  for await (const item of iterator) items.push(item);
  return items;
}

/** What `export` says of the keys of a sublevel, by the hex of each key. */
async function exported(view) {
  const lines = (await all(view.export())).join("").split("\n").filter((line) => line !== "");
  return new Map(lines.map((line) => JSON.parse(line)).map((row) => [hexOf(keyOf(row)), row]));
}

/** Changes a store, and keeps its list up to date. */
class Writer {
  #store;
  #rows;

  constructor(store, rows) {
    this.#store = store;
    this.#rows = new Map(rows.map((row) => [nameOf(row), row]));
  }
  get rows() {
    return [...this.#rows.values()];
  }
  note(row) {
    this.#rows.set(nameOf(row), row);
  }
  async put(row, ttlMs) {
    const view = viewOf(this.#store, row);
    await view.put(keyOf(row), valueOf(row), { ttlMs });
    // Only the store knows the very millisecond.
    this.note(ttlMs === undefined ? row : { ...row, expires_at_ms: (await exported(view)).get(hexOf(keyOf(row))).expires_at_ms });
  }
  async del({ sublevels, key, key_hex }, gone) {
    await viewOf(this.#store, { sublevels }).del(keyOf({ key, key_hex }));
    this.note({ sublevels, key, key_hex, gone });
  }
  /** Keys and values of all kinds; `tag` keeps two such sets apart. */
  async allKinds(tag) {
    const store = this.#store;
    const every = hexOf(Array.from({ length: 256 }, (_, byte) => byte));
    for (const sublevels of [[], ["people"], ["people", "서울"]]) {
      await this.put({ sublevels, key: `${tag}fruit`, value: `apple in ${sublevels.length} sublevels` });
      await this.put({ sublevels, key: `${tag}empty value`, value: "" });
      await this.put({ sublevels, key: `${tag}도시`, value: '{"name":"서울"}' });
      await this.put({ sublevels, key_hex: `ff00fe0d0a${hexOf(bytesOf(tag))}`, value_hex: every });
      await this.put({ sublevels, key: `${tag}expires in a century`, value: "late" }, CENTURY_MS);
      await this.put({ sublevels, key: `${tag}kept`, value: "for a while" }, CENTURY_MS);
      await this.put({ sublevels, key: `${tag}kept`, value: "for ever" });
      await this.put({ sublevels, key: `${tag}deleted`, value: "was here" });
      await this.del({ sublevels, key: `${tag}deleted` }, "deleted");
    }
    await store.put(`${tag}expired`, "older, and without an expiry");
    await store.put(`${tag}expired`, "short", { ttlMs: 1 });
    while (await store.has(`${tag}expired`)) await new Promise((done) => setTimeout(done, 1));
    this.note({ key: `${tag}expired`, gone: "expired" });
    await store.putMany(["a", "b", "c"].map((name) => [`${tag}cleared ${name}`, "was here"]));
    await store.clear({ prefix: `${tag}cleared ` });
    await store.batch([
      { type: "put", key: `${tag}cleared b`, value: "is back" },
      { type: "put", key: `${tag}cleared c`, value: "is back" },
      { type: "del", key: `${tag}cleared c` },
    ]);
    this.note({ key: `${tag}cleared a`, gone: "cleared" });
    this.note({ key: `${tag}cleared b`, value: "is back" });
    this.note({ key: `${tag}cleared c`, gone: "put and deleted in one batch" });
  }
  /** Values that `update` has made, changed and removed. */
  async updates() {
    const append = (value) => `${value === undefined ? "" : new TextDecoder().decode(value)}+`;
    for (const key of ["updated", "updated", "updated away"]) await this.#store.update(key, append);
    await this.#store.update("updated away", () => undefined);
    this.note({ key: "updated", value: "++" });
    this.note({ key: "updated away", gone: "removed by update" });
  }
  /** Writes enough to fill some memtables. */
  async bulk(text) {
    for (let number = 0; number < 60; number += 1) await this.put({ key: `bulk/${number}`, value: `${text} of ${number}. `, times: 50 });
  }
  /** Of the keys that are there, one in four becomes `text` and one is deleted. */
  async change(text) {
    for (const [number, row] of this.rows.filter(({ gone }) => gone === undefined).entries()) {
      if (number % 4 === 0) await this.put({ sublevels: row.sublevels, key: row.key, key_hex: row.key_hex, value: text });
      if (number % 4 === 1) await this.del(row, `deleted when others were ${text}`);
    }
  }
}

/** Fills a new store, so that it was compacted once, and has merged tables and newer writes in its log. Returns its list. */
export async function fill(store) {
  const writer = new Writer(store, []);
  await writer.allKinds("old ");
  // A store of 256 KiB gets a ballast file, which only `close` removes.
  await writer.put({ key: "compacted away", value: "0123456789 ", times: 30_000 });
  await writer.del({ key: "compacted away" }, "deleted before a compaction");
  await store.compact();
  await writer.put({ key: "long value", value: "0123456789 ", times: 10_000 });
  for (let round = 1; round <= 3 || (await store.stats()).tables.slice(1).every((count) => count === 0); round += 1) {
    await writer.bulk(`round ${round}`);
  }
  await writer.change("written over a table");
  await writer.allKinds("");
  await writer.updates();
  if ((await store.stats()).memtable_bytes === 0) throw new Error("no write is in the log alone");
  return writer.rows;
}

/** Overwrites, deletes and adds keys, enough to make new tables beside the old ones. Returns the new list. */
export async function goOn(store, rows) {
  const writer = new Writer(store, rows);
  await writer.change("written by a later version");
  for (let number = 0; number < 12; number += 1) await writer.put({ key: `new/${number}`, value: `${number} is new. `, times: 1_000 });
  return writer.rows;
}

/** Reads the whole store in several ways. Returns a sentence for each difference from the list. */
export async function differences(store, rows) {
  const found = [];
  const exports = new Map();
  for (const row of rows) {
    const [view, key, place] = [viewOf(store, row), keyOf(row), JSON.stringify(row.sublevels ?? [])];
    if (!exports.has(place)) exports.set(place, await exported(view));
    const [value, line] = [await view.get(key), exports.get(place).get(hexOf(key))];
    if (row.gone !== undefined) {
      if (value !== undefined || line !== undefined) found.push(`${nameOf(row)} is back`);
    } else if (value === undefined || line === undefined) found.push(`${nameOf(row)} is missing`);
    else if ([value, valueOf(line)].some((one) => hexOf(one) !== hexOf(valueOf(row)))) found.push(`${nameOf(row)} has another value`);
    else if (line.expires_at_ms !== row.expires_at_ms) found.push(`${nameOf(row)} has another expiry`);
  }
  const listed = rows.filter(({ gone }) => gone === undefined).length;
  const [keys, reversed] = [(await all(store.keys())).map(hexOf), (await all(store.keys({ reverse: true }))).map(hexOf)];
  if (keys.length !== listed || (await store.count()) !== listed) found.push("the number of keys differs");
  const sorted = [...new Set(keys)].sort().join();
  if (keys.join() !== sorted || reversed.reverse().join() !== sorted) found.push("the keys are out of order");
  return found;
}
