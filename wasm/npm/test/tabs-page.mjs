/** The page of `tabs.mjs`. What a test calls is in `app`. */
const workers = [];
globalThis.Worker = class extends Worker {
  constructor(...given) {
    super(...given);
    workers.push(this);
    this.addEventListener("message", ({ data }) => data.isLeading !== undefined && (this.isLeading = data.isLeading));
  }
  terminate() {
    this.isLeading = false;
    super.terminate();
  }
};
// A test can keep the package from hearing that the tab is hidden or frozen, as happens on some phones.
for (const name of ["freeze", "visibilitychange"]) document.addEventListener(name, (event) => app.isDeaf && event.stopImmediatePropagation());
const visibility = Object.getOwnPropertyDescriptor(Document.prototype, "visibilityState").get;
Object.defineProperty(document, "visibilityState", { get: () => (app.isDeaf ? "visible" : visibility.call(document)) });

const { Store } = await import("/kvorum/index.js");

const app = {
  Store,
  workers,
  isDeaf: false,
  /** @type {import("kvorum").KeyValueStore<"utf8", "json">} */
  store: null,
  /** The store as a watch has told it. */
  copy: new Map(),
  resets: 0,
  /** By loop: how many of its calls were acknowledged. */
  acknowledged: { updates: 0, batches: 0 },
  problems: [],
  loops: [],
  isStopped: false,

  /** @param {string} name @param {object} [options] */
  async open(name, options) {
    app.store = await Store.open({ name, storage: "opfs", keyEncoding: "utf8", valueEncoding: "json", ...options });
  },
  isLeading: () => workers.at(-1)?.isLeading === true,
  /** "done", or the code of the error. @param {Promise<unknown>} call */
  outcome: (call) => call.then(() => "done", (error) => error.code ?? String(error)),
  /** All entries. An iterator is lost with its leader. */
  async entries() {
    for (;;) {
      try {
        const all = [];
        for await (const entry of app.store.iterator()) all.push(entry);
        return all;
      } catch (error) {
        if (!error.retryable) throw error;
      }
    }
  },
  /** Keeps `copy` up to date. */
  async mirror() {
    const changes = app.store.watch();
    app.copy = new Map(await app.entries());
    const follow = async () => {
      for await (const change of changes) {
        if (change.type === "put") app.copy.set(change.key, change.value);
        else if (change.type === "del") app.copy.delete(change.key);
        else app.copy = new Map(await app.entries());
        if (change.type === "reset") app.resets += 1;
      }
    };
    follow().catch((error) => app.problems.push(`watch: ${error.code}`));
  },
  /**
   * Writes until `stop`. Each update adds one to the total and to this writer's share of one value, so an update that is lost or
   * done twice shows. Each batch adds a line and removes an older one.
   * @param {string} writer
   */
  work(writer) {
    const loop = async (name, call) => {
      while (!app.isStopped) {
        await call(app.acknowledged[name] + 1);
        app.acknowledged[name] += 1;
        await new Promise((done) => setTimeout(done, app.acknowledged[name] % 4 === 0 ? 15 : 0));
      }
    };
    const add = (old = { total: 0 }) => ({ ...old, total: old.total + 1, [writer]: (old[writer] ?? 0) + 1 });
    const batch = (number) => [
      { type: "put", key: `last:${writer}`, value: number },
      { type: "put", key: `line:${writer}:${number}`, value: "x".repeat((number * 37) % 900) },
      { type: "del", key: `line:${writer}:${number - 3}` },
    ];
    app.loops = [loop("updates", () => app.store.update("counter", add)), loop("batches", (number) => app.store.batch(batch(number)))];
    for (const ended of app.loops) ended.catch((error) => app.problems.push(`${error.code}: ${error.message}`));
  },
  async stop() {
    app.isStopped = true;
    await Promise.allSettled(app.loops);
  },
};
Object.assign(globalThis, { app, isReady: true });
