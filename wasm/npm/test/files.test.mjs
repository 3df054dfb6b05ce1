import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { KvorumError, Store } from "kvorum";
import { randomOf } from "./random.mjs";

const root = fs.mkdtempSync(join(tmpdir(), "kvorum-files-"));
after(() => fs.rmSync(root, { recursive: true, force: true }));

const text = (bytes) => (bytes === undefined ? undefined : new TextDecoder().decode(bytes));
const fails = (code, pattern, retryable = false) => (error) => {
  assert.ok(error instanceof KvorumError, `a KvorumError, not ${error}`);
  assert.deepEqual([error.code, error.retryable], [code, retryable], error.message);
  assert.match(error.message, pattern);
  return true;
};
const open = (name, options = {}) => Store.open({ name: join(root, name), storage: "file", ...options });
async function entriesOf(store, options) {
  const all = [];
  for await (const [key, value] of store.iterator(options)) all.push([text(key), text(value)]);
  return all;
}

for (const durability of ["always", "interval", "memory"]) {
  test(`what was written is there when the folder is opened again, durability ${durability}`, async () => {
    const random = randomOf(3);
    const twin = new Map();
    for (let round = 0; round < 5; round += 1) {
      const store = await open(`twin-${durability}`, { durability, memtableBytes: 4_096 });
      assert.equal(store.storage, "file");
      assert.deepEqual(await entriesOf(store), [...twin].sort(([one], [other]) => (one < other ? -1 : 1)));
      const writes = [];
      for (let turn = 0; turn < 300; turn += 1) {
        const [key, value] = [`key ${random.below(200)}`, `${turn} `.repeat(random.below(40))];
        if (random.chance(1, 4)) {
          writes.push(store.del(key));
          twin.delete(key);
        } else {
          writes.push(store.put(key, value));
          twin.set(key, value);
        }
        if (random.chance(1, 10)) await Promise.all(writes.splice(0));
        const looked = `key ${random.below(200)}`;
        assert.equal(text(await store.get(looked)), twin.get(looked));
      }
      // Those that nobody has awaited are done as well when the store is closed.
      await store.close();
      await Promise.all(writes);
    }
  });
}

test("auto means files here, and a store that keeps data has a name", async () => {
  const store = await Store.open({ name: join(root, "auto", "below"), storage: "auto" });
  assert.equal(store.storage, "file");
  await store.put("k", "v");
  await store.close();
  assert.ok(fs.existsSync(join(root, "auto", "below", "CURRENT")));
  await assert.rejects(Store.open({ storage: "auto" }), fails("INVALID_ARGUMENT", /needs a `name`/));
  await assert.rejects(Store.open({ name: 7, storage: "file" }), fails("INVALID_ARGUMENT", /`name` must be/));
  await assert.rejects(Store.open({ storage: "memory", durability: "always" }), fails("INVALID_ARGUMENT", /needs a storage that keeps data/));
  await assert.rejects(open("x", { durability: "never" }), fails("INVALID_ARGUMENT", /`durability` must be/));
});

test("a folder that is open is refused, in this process and in another one, and loses nothing", async () => {
  const store = await open("held");
  await store.put("k", "v");
  await assert.rejects(open("held"), fails("STORAGE_BUSY", /this process has the store in .*held open: close it/, true));
  const code = `import { Store } from "kvorum";
    const error = await Store.open({ name: process.argv[1], storage: "file" }).catch((error) => error);
    console.log(error.code, error.message);`;
  const cwd = fileURLToPath(new URL("..", import.meta.url));
  const { stdout, stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", code, join(root, "held")], { cwd, encoding: "utf8" });
  assert.match(stdout, new RegExp(`^STORAGE_BUSY another process \\(${process.pid}\\) has the store`), stderr);
  await store.put("k", "w");
  await store.close();
  const again = await open("held");
  assert.equal(text(await again.get("k")), "w");
  await again.close();
  assert.deepEqual(fs.readdirSync(join(root, "held")).filter((name) => name.includes("lock")), []);
});

test("of many that open a folder at once exactly one has it", async () => {
  for (let round = 0; round < 3; round += 1) {
    const opened = await Promise.allSettled(Array.from({ length: 5 }, () => open("race")));
    const stores = opened.filter(({ status }) => status === "fulfilled");
    assert.ok(stores.length <= 1, `${stores.length} have it`);
    for (const { value } of stores) await value.close();
  }
  await (await open("race")).close();
});

test("a folder with a path too long for a socket opens all the same", { skip: process.platform !== "linux" }, async () => {
  const name = join("long", "x".repeat(120), "y".repeat(120));
  const store = await open(name);
  await assert.rejects(open(name), fails("STORAGE_BUSY", /close it/, true));
  await store.close();
  await (await open(name)).close();
});

for (const platform of ["darwin", "win32"]) {
  test(`the lock for ${platform} admits one store at a time, also with a long path`, () => {
    // On this system, with the other's name. A named pipe is then a socket in the working folder.
    const code = `import { Store } from ${JSON.stringify(import.meta.resolve("kvorum"))};
      Object.defineProperty(process, "platform", { value: process.argv[1] });
      const open = () => Store.open({ name: "x".repeat(150), storage: "file", valueEncoding: "utf8" });
      const first = await open();
      await first.put("k", "v");
      console.log((await open().catch((error) => error)).code);
      await first.close();
      const second = await open();
      console.log(await second.get("k"));
      await second.close();`;
    const cwd = fs.mkdtempSync(join(root, platform));
    const { stdout, stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", code, platform], { cwd, encoding: "utf8" });
    assert.equal(stdout, "STORAGE_BUSY\nv\n", stderr);
  });
}

for (const durability of ["always", "interval", "memory"]) {
  test(`a store whose folder was removed says so, and leaves a new one there alone, durability ${durability}`, async () => {
    const name = `removed-${durability}`;
    const old = await open(name, { durability, memtableBytes: 1_024 });
    await old.put("k", "v".repeat(2_000));
    const changes = old.watch({ prefix: "none" });
    fs.rmSync(join(root, name), { recursive: true });
    const fresh = await open(name);
    await fresh.put("fresh", "1");
    const isRemoved = fails("STORAGE_REMOVED", /were removed .* open it again/);
    await assert.rejects(old.put("k", "w".repeat(2_000)), isRemoved);
    for (const call of [() => old.get("k"), () => old.flush(), () => old.compact(), () => changes.next()]) await assert.rejects(call, isRemoved);
    await old.close();
    await fresh.close();
    const again = await open(name);
    assert.deepEqual(await entriesOf(again), [["fresh", "1"]]);
    // Only the log this time.
    for (const file of fs.readdirSync(join(root, name))) if (file.endsWith(".wal")) fs.rmSync(join(root, name, file));
    await assert.rejects(again.put("k", "v"), isRemoved);
    await again.close();
  });
}

test("destroy removes a store that is closed, and nothing else", async () => {
  const folder = join(root, "destroyed");
  const store = await open("destroyed");
  await store.put("k", "v");
  await assert.rejects(Store.destroy(folder), fails("STORAGE_BUSY", /close it there first/, true));
  await store.close();
  fs.writeFileSync(join(folder, "notes.txt"), "mine");
  await Store.destroy(folder);
  assert.deepEqual(fs.readdirSync(folder), ["notes.txt"]);
  fs.rmSync(join(folder, "notes.txt"));
  const empty = await open("destroyed");
  assert.equal(await empty.count(), 0);
  await empty.close();
  for (let turn = 0; turn < 2; turn += 1) await Store.destroy(folder, { storage: "file" });
  assert.equal(fs.existsSync(folder), false);

  fs.mkdirSync(folder);
  fs.writeFileSync(join(folder, "CURRENT"), "MANIFEST-000002\n");
  await assert.rejects(Store.destroy(folder), fails("STORAGE_UNAVAILABLE", /LevelDB/));
  await assert.rejects(Store.destroy(), fails("INVALID_ARGUMENT", /`name` must be/));
  assert.deepEqual(fs.readdirSync(folder), ["CURRENT"]);
});

test("a folder that cannot be used is named with what to do, and is left as it is", async () => {
  fs.writeFileSync(join(root, "file"), "mine");
  await assert.rejects(open("file"), fails("STORAGE_UNAVAILABLE", /there is a file of this name: choose another folder/));
  await assert.rejects(open("file/below"), fails("STORAGE_UNAVAILABLE", /part of the path is a file/));
  assert.equal(fs.readFileSync(join(root, "file"), "utf8"), "mine");

  // A server's data folder, and the engine of one of its shards.
  fs.mkdirSync(join(root, "server", "shard-0"), { recursive: true });
  fs.writeFileSync(join(root, "server", "node"), "kvorum data folder, format 0\n");
  for (const name of ["server", "server/shard-0"]) await assert.rejects(open(name), fails("STORAGE_UNAVAILABLE", /belongs to a kvorum server/));
  assert.deepEqual(fs.readdirSync(join(root, "server", "shard-0")), []);
});

test("a disk that refuses is told with what to do, and heals", async () => {
  const refuse = (code, errno, names) => {
    const real = Object.fromEntries(names.map((name) => [name, fs[name]]));
    const inside = new Set();
    for (const name of names) {
      fs[name] = (...args) => {
        // Only what the store does: the test runner writes files too.
        const isOurs = inside.has(args[0]) || String(args[0]).startsWith(root);
        if (isOurs || typeof args[0] === "number") throw Object.assign(new Error(code), { code, errno });
        return real[name](...args);
      };
    }
    return () => Object.assign(fs, real);
  };
  const store = await open("full", { memtableBytes: 16_384 });
  await store.put("before", "1");
  const heal = refuse("ENOSPC", -28, ["writeSync"]);
  let [done, refused] = [0, null];
  try {
    // The log's space is reserved, but the first write of all has to go somewhere.
    for (let turn = 0; turn < 4 && refused?.code !== "STORAGE_FULL"; turn += 1) {
      await store.put(`during ${turn}`, "x").then(() => (done += 1), (error) => (refused = error));
    }
    assert.equal(done, 0);
    assert.ok(fails("STORAGE_FULL", /no space left on the disk; free some space and try again/, true)(refused));
    assert.equal(text(await store.get("before")), "1");
  } finally {
    heal();
  }
  await store.put("after", "2");
  await store.close();
  const again = await open("full");
  assert.deepEqual((await again.getMany(["before", "after", "during 3"])).map(text), ["1", "2", undefined]);
  // A sync that fails is never tried again as if it could succeed.
  const mend = refuse("EIO", -5, ["fdatasync"]);
  await assert.rejects(again.put("lost", "?"), fails("IN_DOUBT", /it may be there or not; check the disk/));
  mend();
  await assert.rejects(again.put("later", "?"), fails("NOT_DONE", /close the store and open it again/));
  await again.close().catch(() => {});
  const last = await open("full");
  assert.equal(text(await last.get("after")), "2");
  await last.put("later", "3");
  await last.close();
});

test("damage and a newer format are refused, and nothing is changed", async () => {
  const store = await open("old");
  await store.put("k", "v");
  await store.close();
  const current = join(root, "old", "CURRENT");
  const whole = fs.readFileSync(current);
  const before = fs.readdirSync(join(root, "old"));
  fs.writeFileSync(current, whole.subarray(0, 9));
  await assert.rejects(open("old"), fails("STORAGE_DAMAGED", /CURRENT is damaged .*; nothing was changed; restore the store from a copy/));
  fs.writeFileSync(current, whole);
  assert.deepEqual(fs.readdirSync(join(root, "old")), before);
  const again = await open("old");
  assert.equal(text(await again.get("k")), "v");
  await again.close();
});

test("damage that the search for expired values meets is told on the console", async (context) => {
  const store = await open("rotten");
  for (let index = 1_000; index < 2_000; index += 1) await store.put(`k${index}`, `value ${index}`);
  await store.flush();
  await store.compact();
  await store.close();
  const table = fs.readdirSync(join(root, "rotten")).find((name) => name.endsWith(".sst"));
  const bytes = fs.readFileSync(join(root, "rotten", table));
  bytes[100] ^= 0xff;
  fs.writeFileSync(join(root, "rotten", table), bytes);
  const warn = context.mock.method(console, "warn", () => {});
  const again = await open("rotten");
  await again.compact().catch(() => {}); // It fails only if it has to rewrite that table.
  assert.match(warn.mock.calls[0]?.arguments[0] ?? "", /^kvorum: the search for expired values has stopped: .*damaged/);
  await again.close();
});

test("an iterator sees the store as it was, whatever tables are replaced, and their files go with it", async () => {
  const store = await open("iterated", { memtableBytes: 4_096, durability: "memory" });
  const tables = () => fs.readdirSync(join(root, "iterated")).filter((name) => name.endsWith(".sst")).length;
  for (let index = 1_000; index < 3_000; index += 1) await store.put(`k${index}`, "old");
  const iterator = store.iterator();
  await iterator.next();
  for (let index = 1_000; index < 3_000; index += 1) await store.put(`k${index}`, "new".repeat(20));
  const kept = tables();
  let count = 1;
  for await (const [, value] of iterator) {
    assert.equal(text(value), "old");
    count += 1;
  }
  assert.equal(count, 2_000);
  assert.ok(tables() < kept, `${kept} tables while it read, ${tables()} afterwards`);
  await store.close();
});

test("only the owner may use a store's folder and files, also those that were open to others", async () => {
  const [folder, before] = [join(root, "private", "shop"), process.umask(0)];
  const modeOf = (path) => fs.statSync(path).mode & 0o7777;
  const modes = () => new Set(fs.readdirSync(folder).filter((name) => name !== "notes").map((name) => modeOf(join(folder, name))));
  const use = async (folderMode) => {
    const store = await open("private/shop", { memtableBytes: 4_096 });
    for (let number = 0; number < 100; number += 1) await store.put(`key ${number}`, "value".repeat(50));
    await store.compact();
    assert.deepEqual([modeOf(folder), modes()], [folderMode, new Set([0o600])]);
    await store.close();
    // As older versions have left them.
    for (const name of fs.readdirSync(folder)) fs.chmodSync(join(folder, name), 0o644);
    fs.chmodSync(folder, 0o755);
  };
  try {
    await use(0o700);
    assert.equal(modeOf(join(root, "private")), 0o700);
    await use(0o700);
    fs.writeFileSync(join(folder, "notes"), "", { mode: 0o644 });
    await use(0o755);
    assert.equal(modeOf(join(folder, "notes")), 0o644);
  } finally {
    process.umask(before);
  }
});
