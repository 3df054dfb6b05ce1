/** Requests a second at one node, from the counters in its pictures. These count a request once, at the node that the client asked. */
import type { ClusterPicture } from "kvorum";

export interface Rate {
  asked: number;
  /** Refused, or with an unknown outcome. */
  failed: number;
}

/** The rate is the mean over about this long. */
const WINDOW_US = 2_000_000;

export class RequestRate {
  /** Oldest first, by the node's own clock. */
  #samples: (Rate & { us: number })[] = [];

  add({ nowUs: us, requests: { asked, done } }: Pick<ClusterPicture, "nowUs" | "requests">): void {
    const last = this.#samples.at(-1);
    // The node was started again.
    if (last !== undefined && (us < last.us || asked < last.asked)) this.#samples = [];
    this.#samples.push({ us, asked, failed: asked - done });
    while (us - (this.#samples[1]?.us ?? us) >= WINDOW_US) this.#samples.shift();
  }

  /** `null` until there are two samples. */
  perSecond(): Rate | null {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)];
    if (first === undefined || last === undefined || last.us === first.us) return null;
    const seconds = (last.us - first.us) / 1e6;
    return { asked: (last.asked - first.asked) / seconds, failed: Math.max(0, last.failed - first.failed) / seconds };
  }
}
