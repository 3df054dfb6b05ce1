import { compare } from "./range.js";

/** So many changes wait for their reader. More are replaced by one `reset`. */
const CHANGE_COUNT_MAX = 10_000;

/** Which of these operations change something between two bounds. */
export function inside(operations, { from, to }) {
  return operations.filter((operation) => {
    if (operation.type !== "clear") return compare(operation.key, from) >= 0 && (to === undefined || compare(operation.key, to) < 0);
    return (to === undefined || compare(operation.from, to) < 0) && (operation.to === undefined || compare(operation.to, from) > 0);
  });
}

/** The changes of a range from now on, as they are done. */
export function changesIn({ engine, prefix, keys, values }, range, signal) {
  signal?.throwIfAborted();
  const changes = new Changes((operations) =>
    operations.map(({ type, key, value }) => {
      if (type === "clear" || type === "reset") return { type };
      const told = { type, key: keys.decode(key.slice(prefix.length)) };
      return type === "put" ? { ...told, value: values.decode(value.slice()) } : told;
    }),
  );
  changes.begin(engine, range, signal);
  return changes;
}

class Changes {
  #toChanges;
  #waiting = [];
  /** Who asked and has no change yet. */
  #asking = [];
  #problem = null;
  #isDone = false;
  #stop = () => {};

  constructor(toChanges) {
    this.#toChanges = toChanges;
  }
  begin(engine, range, signal) {
    const take = (operations, problem) => (problem === undefined ? this.#take(operations) : this.#end(problem));
    const watched = engine.watch(range, take);
    const onAbort = () => this.#end(signal.reason);
    signal?.addEventListener("abort", onAbort, { once: true });
    this.#stop = () => {
      signal?.removeEventListener("abort", onAbort);
      watched.then((watch) => engine.release(watch), () => {});
    };
    watched.catch((error) => this.#end(error));
  }
  async next() {
    if (this.#waiting.length > 0) return { done: false, value: this.#waiting.shift() };
    if (this.#problem !== null) {
      const problem = this.#problem;
      this.#problem = null;
      throw problem;
    }
    if (this.#isDone) return { done: true, value: undefined };
    return new Promise((resolve, reject) => this.#asking.push({ resolve, reject }));
  }
  async return(value) {
    this.#waiting = [];
    this.#end(null);
    return { done: true, value };
  }
  #take(operations) {
    let changes = [];
    try {
      if (!this.#isDone) changes = this.#toChanges(operations);
    } catch (problem) {
      return this.#end(problem); // Nobody else has to do with it.
    }
    for (const change of changes) {
      const asked = this.#asking.shift();
      if (asked === undefined) this.#waiting.push(change);
      else asked.resolve({ done: false, value: change });
    }
    if (this.#waiting.length > CHANGE_COUNT_MAX) this.#waiting = [{ type: "reset" }];
  }
  #end(problem) {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#problem = problem;
    this.#stop();
    for (const { resolve, reject } of this.#asking.splice(0)) {
      if (this.#problem === null) resolve({ done: true, value: undefined });
      else reject(this.#problem);
      this.#problem = null;
    }
  }
  [Symbol.asyncIterator]() {
    return this;
  }
}
