/** The lesson on a job queue in a strong cluster: it loses a node, then a worker, and no job. */
import { STAGES, jobsOf, keyOf, move, push, range } from "./jobs.ts";
import { C, D, E, type Lesson, type Move, STRONG, type Seen, call, crash, show, wait } from "./step.ts";

const JOBS = ["job1", "job2", "job3"];

const readAll = (ms: number, through: number): Move[] => STAGES.map((stage, index) => (index === 0 ? call(ms, through, range(stage)) : { ...call(50, through, range(stage)), showMs: 600 }));
const isAnswered = ({ calls }: Seen): boolean => calls.every(({ outcome }) => outcome === "done");

/** The reader's `put` adds a job. A `get` finishes the job in work, or else takes the next. Lists that are not known are then read. */
export function queueMoves(calls: Seen["calls"], verb: "put" | "get", through: number): Move[] {
  const jobs = jobsOf(calls);
  const pushed = calls.flatMap(({ words: [command, , ...added] }) => (command === "RPUSH" ? added : []));
  const next = (jobs.working?.length ?? 0) > 0 ? move("working", "done") : move("waiting", "working");
  const reads = STAGES.filter((stage) => jobs[stage] === null).map((stage) => call(50, through, range(stage)));
  return [call(0, through, verb === "put" ? push(`job${String(pushed.length + 1)}`) : next), ...reads];
}

export const queue: Lesson = [
  {
    parts: show("nodes", "queue"),
    world: { options: STRONG },
    key: keyOf("waiting"),
    says: 2,
    moves: [
      call(0, C, push(...JOBS)),
      call(100, D, move("waiting", "working")),
      crash(100, E),
      call(2_500, D, move("working", "done")),
      call(300, D, move("waiting", "working")),
      ...readAll(100, C),
      wait(100),
    ],
    look: (seen) => {
      const proposers = seen.requests.filter(({ verb }) => verb === "put").map(({ coordinator }) => coordinator);
      const next = proposers.at(-1) ?? E;
      const found = Object.values(jobsOf(seen.calls)).flat();
      const kept = JOBS.filter((job) => found.includes(job)).length;
      if (!isAnswered(seen) || proposers[0] !== E || next === E || found.length !== kept) return null;
      return { truth: kept === JOBS.length ? 2 : kept === 0 ? 0 : 1, facts: { kept, all: JOBS.length, proposer: { nodes: [next] } } };
    },
  },
  {
    parts: show("nodes", "queue"),
    key: keyOf("waiting"),
    says: 1,
    moves: [
      crash(0, D),
      ...readAll(2_500, C),
      call(100, C, move("working", "done")),
      call(100, C, move("waiting", "working")),
      call(100, C, move("working", "done")),
      call(100, C, range("done")),
      wait(100),
    ],
    look: (seen) => {
      const [job] = jobsOf(seen.calls.slice(0, STAGES.length)).working ?? [];
      const done = jobsOf(seen.calls).done ?? [];
      if (!isAnswered(seen)) return null;
      return { truth: job !== undefined && done.includes(job) ? 1 : 0, facts: { job: job ?? "", done: done.length, all: JOBS.length } };
    },
  },
];
