<!-- A row for each member. What a member has not said is a dash, never a zero. -->
<script lang="ts">
  import { t } from "../../messages/overview.ts";
  import { list, number } from "../../messages/index.svelte.ts";
  import type { CanStop, Member } from "../../model/overview/overview.svelte.ts";
  import { size } from "../names.ts";
  import { rounded } from "./formats.ts";

  let { members, canStop }: { members: readonly Member[]; canStop: CanStop | null } = $props();

  /** The answer to "may I stop this member?", with the role of its colour. */
  function verdictOf({ name, answers }: Member): { text: string; role: string } {
    const stop = canStop?.stops.find(({ names }) => names[0] === name);
    if (canStop === null || stop === undefined || !answers) return { text: "–", role: "" };
    if (stop.can_stop) return { text: t("overview.stopYes"), role: "" };
    const refused = stop.refused_partitions.length;
    const reasons = [
      ...(refused > 0 ? [t("overview.stopRefuses", { refused, total: canStop.partition_count })] : []),
      ...(stop.has_majority ? [] : [t("overview.stopNoMajority")]),
    ];
    return { text: t("overview.stopNo", { reasons: reasons.join("; ") }), role: "c-down" };
  }

  function stateOf({ state, answers, leaving, refilling, away, refusing, replicas, progress }: Member): string {
    const notes = [[leaving, "leaving"], [refilling, "refilling"], [away, "away"], [refusing !== null, "refusing"], [!answers && state !== "down", "noAnswer"], [replicas === 0 && progress === null && !leaving, "ownsNothing"]] as const;
    return [t(`state.${state}`), ...notes.filter(([isSo]) => isSo).map(([, name]) => t(`overview.${name}`))].join(", ");
  }
</script>

<section>
  <h2 id="members">{t("overview.members")}</h2>
  <!-- A keyboard must be able to scroll it on a phone. -->
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <div class="scroller" role="group" aria-labelledby="members" tabindex="0">
    <table>
      <thead>
        <tr>
          <th>{t("overview.name")}</th><th>{t("overview.state")}</th><th>{t("overview.canStop")}</th><th>{t("overview.zone")}</th><th>{t("overview.version")}</th>
          <th class="r">{t("overview.copies")}</th><th class="r">{t("overview.disk")}</th><th class="r">{t("overview.free")}</th>
          <th class="r">{t("overview.memory")}</th><th class="r">{t("overview.cpu")}</th><th class="r">{t("overview.clients")}</th>
        </tr>
      </thead>
      <tbody>
        {#each members as member (member.name)}
          {const { name, state, answers, refusing, zone, version, keys, bytes, free_bytes, memory_bytes, cpu_percent, clients } = $derived(member)}
          {const verdict = $derived(verdictOf(member))}
          <tr data-member={name}>
            <th scope="row" class="b">{name}</th>
            <td class={state === "down" || refusing !== null ? "c-down" : state === "up" && answers ? "" : "c-hint"}>{stateOf(member)}</td>
            <td class={[verdict.role, { reasons: verdict.role !== "" }]} data-can-stop>{verdict.text}</td>
            <td>{zone || "–"}</td>
            <td>{version ?? "–"}</td>
            <td class="r">{keys === null ? "–" : number(keys)}</td>
            <td class="r">{bytes === null ? "–" : size(bytes)}</td>
            <td class="r">{free_bytes === null ? "–" : size(free_bytes)}</td>
            <td class="r">{memory_bytes === null ? "–" : size(memory_bytes)}</td>
            <td class="r">{cpu_percent === null ? "–" : `${rounded(cpu_percent)} %`}</td>
            <td class="r">{clients === null ? "–" : number(clients)}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
  {#if canStop !== null && canStop.missing.length > 0}
    <p class="m words" data-missing>{t("overview.stopMissing", { names: list(canStop.missing.map(({ name }) => name)) })}</p>
  {/if}
  {#each canStop?.broken_links ?? [] as names, index (index)}
    <p class="c-hint words" data-broken-link>{t("overview.brokenLink", { names: list(names) })}</p>
  {/each}
</section>

<style>
  .reasons {
    min-width: 15em;
  }
</style>
