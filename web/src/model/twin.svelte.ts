/**
 * A second simulated cluster beside the first, to see what one difference makes.
 *
 * It begins at the same moment of the same run. Whatever is done to the first is done to it as well; its keyspace alone is
 * its own.
 */
import type { EngineParts } from "../engine/client.ts";
import type { Reproduction } from "../engine/protocol.ts";
import type { Link } from "./link.ts";
import type { Actions, Scene } from "./scene.ts";
import { Simulated } from "./simulated.svelte.ts";

/** Two clocks that are paced apart differ by less than this; more of it is made good. */
const APART_US = 20_000;

export class Twin {
  readonly scene: Scene;
  readonly actions: Actions;
  readonly #first: Simulated;
  readonly #own: Simulated;
  /** What is done to it, one after the other. */
  #done: Promise<unknown> = Promise.resolve();

  constructor(first: Simulated, scene: Scene, actions: Actions, parts: EngineParts) {
    this.#first = first;
    this.#own = new Simulated(parts, () => undefined);
    const own = this.#own;
    // What a cluster shows is its own; the composer, the view and all else are the page's.
    this.scene = new Proxy(scene, {
      get: (target, name): unknown => (name === "twin" ? null : Reflect.get(name in own.shown ? own.shown : target, name)),
    });
    this.actions = {
      ...actions,
      follow: (request) => own.follow(request),
      setKeyspace: (part) => own.setKeyspace(part) !== "refused",
      merge: (value) => scene.selectedKey !== null && own.merge(scene.selectedKey, value, scene.draft),
    };
  }

  /** See `Simulated.identity`. */
  get identity(): object {
    return this.#own.identity;
  }

  /** `true` when it is where the first one is. */
  begin({ options, script, events, digest }: Reproduction): Promise<boolean> {
    const { seed, drawn, ...rest } = options;
    const { selectedKey: key, selectedDatabase: database, selectedNode: node, isPlaying, speed } = this.#first.shown;
    const world = drawn ? { seed } : { seed, ...rest };
    const link: Link = { world, script, events, digest, key, database, node, quorum: this.#first.quorum, language: null, view: null };
    this.#own.setSpeed(speed);
    this.#own.setSlowMotion(false);
    return this.#own.begin(world, link, { isPlaying });
  }

  /** The same as to the first, at the same time. */
  do(act: (cluster: Simulated) => unknown): void {
    this.#done = this.#done.then(async () => {
      const until = this.#first.shown.nowUs;
      if (until - this.#own.shown.nowUs > APART_US) await this.#own.run({ until });
      act(this.#own);
    });
  }

  close(): void {
    this.#own.close();
  }
}
