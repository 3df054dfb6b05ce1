<!-- The three lists of a job queue as the replies tell them, and the command that runs, or else the last one with its reply. -->
<script lang="ts">
  import { STAGES, jobsOf } from "../../../model/lessons/jobs.ts";
  import { useView } from "../../context.ts";
  import { w } from "../text.svelte.ts";

  const TITLES = { waiting: "jobsWaiting", working: "jobsWorking", done: "jobsDone" } as const;
  const SHOWN_MAX = 3;
  const { scene } = useView();
  const jobs = $derived(jobsOf(scene.calls));
  const running = $derived(scene.calls.filter(({ outcome }) => outcome === "running"));
  const last = $derived(running[0] ?? scene.calls.findLast(({ outcome }) => outcome !== "replayed"));
</script>

<div class="queue" data-figure="queue">
  {#each STAGES as stage (stage)}
    {const list = $derived(jobs[stage])}
    <div class="list {stage}">
      <b class="b">{w(TITLES[stage])}</b>
      {#if list === null || list.length === 0}
        <span class="none m">{w(list === null ? "notRead" : "noJobs")}</span>
      {:else}
        {const shown = $derived(list.length > SHOWN_MAX ? list.slice(0, SHOWN_MAX - 1) : list)}
        <ol>
          {#each shown as job, index (index)}<li>{job}</li>{/each}
          {#if shown.length < list.length}<li>+{list.length - shown.length}</li>{/if}
        </ol>
      {/if}
    </div>
  {/each}
  <p aria-live={scene.lesson?.phase === "poked" ? "polite" : "off"}>
    {#if last !== undefined}
      <span lang="en">{last.words.join(" ")}</span>
      {#if last.outcome === "done"}
        <b class="b c-owner">{Array.isArray(last.reply) ? last.reply.join(", ") || w("noJobs") : (last.reply ?? w("noJobs"))}</b>
      {:else if last.outcome === "running"}
        <b class="b c-flight">…{running.length > 1 ? ` +${String(running.length - 1)}` : ""}</b>
      {:else}
        <b class="b c-down">{w(last.outcome === "notDone" ? "refused" : "inDoubt")}</b>
      {/if}
    {/if}
  </p>
</div>

<style>
  .queue {
    width: min(100%, 36em);
    align-self: center;
    display: grid;
    grid-template-columns: repeat(3, minmax(0, 1fr));
    gap: 0.3em;
  }
  .list {
    display: grid;
    justify-items: center;
    align-content: start;
    gap: 0.2em;
    padding: 0.2em 0 0.4em;
    background: var(--band);
    border-top: 3px solid var(--stage);
  }
  .waiting {
    --stage: var(--edge);
  }
  .working {
    --stage: var(--flight);
  }
  .done {
    --stage: var(--owner);
  }
  ol {
    display: flex;
    flex-wrap: wrap;
    justify-content: center;
    gap: 0.15em;
  }
  li,
  .none {
    padding: 0.1em 0.2em;
    border: 1px solid transparent;
  }
  li {
    background: var(--raised);
    border-color: var(--stage);
    border-radius: 0.2em;
  }
  p {
    grid-column: 1 / -1;
    display: flex;
    flex-wrap: wrap;
    justify-content: space-between;
    gap: 0 1em;
    min-height: 1.5em;
  }
  p b {
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
</style>
