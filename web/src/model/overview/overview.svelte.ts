/** The state of the Overview: the latest answers of the serving node. One that fails replaces the one before, so nothing stale is shown. */
import { type Answer, type CanStop, type ClusterStatus, type History, type Member, type SlowLog, admin } from "../../engine/admin.ts";
import { type Health, healthOf } from "../health.ts";
import { poll } from "./poll.ts";

export type { Answer, CanStop, ClusterStatus, Failure, History, Member, SlowCommand, SlowLog, Word } from "../../engine/admin.ts";

const STATUS_EVERY_MS = 1_000;
const CAN_STOP_EVERY_MS = 2_000;
const FIGURES_EVERY_MS = 5_000;

export class Overview {
  status = $state.raw<Answer<ClusterStatus> | null>(null);
  history = $state.raw<Answer<History> | null>(null);
  slowLog = $state.raw<Answer<SlowLog> | null>(null);
  canStop = $state.raw<Answer<CanStop> | null>(null);
  /** The other members when the node last answered: they have the same page. */
  others = $state.raw<readonly Member[]>([]);

  get cluster(): ClusterStatus | null {
    return this.status?.ok === true ? this.status.value : null;
  }

  get health(): Health {
    const { cluster } = this;
    const w = cluster?.databases?.[0]?.w;
    const picture = cluster === null || w === undefined ? null : { keyspace: { w }, nodes: cluster.nodes, moving: { length: cluster.moving ?? 0 } };
    return healthOf(picture, cluster);
  }

  /** Follows the status. Returns what ends that. */
  watchStatus(): () => void {
    return poll(admin.status, STATUS_EVERY_MS, (answer) => {
      this.status = answer;
      if (answer.ok) this.others = answer.value.nodes.filter(({ name }) => name !== answer.value.node);
    });
  }

  /** Follows the rates, of each member too if `isByNode`. Returns what ends that. */
  watchHistory(isByNode: boolean): () => void {
    return poll(() => admin.history(isByNode), FIGURES_EVERY_MS, (answer) => (this.history = answer));
  }

  /** Follows the slow log, and which members may be stopped. Returns what ends that. */
  watchFigures(): () => void {
    const ends = [
      poll(admin.slowLog, FIGURES_EVERY_MS, (answer) => (this.slowLog = answer)),
      poll(admin.canStop, CAN_STOP_EVERY_MS, (answer) => (this.canStop = answer)),
    ];
    return () => {
      for (const end of ends) end();
      [this.history, this.slowLog, this.canStop] = [null, null, null];
    };
  }
}
