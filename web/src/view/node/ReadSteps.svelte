<!-- The read path as a list: the same numbers and marks as on the tables. -->
<script lang="ts">
  import type { ReadStep } from "kvorum";
  import { t } from "../../messages/later.ts";
  import type { GlyphName, Role } from "../glyphs.ts";
  import Icon from "../parts/Icon.svelte";

  let { steps, keyName, runCounts }: { steps: readonly ReadStep[]; keyName: string; runCounts: readonly number[] } = $props();

  function place(step: ReadStep): string {
    if (step.place !== "table") {
      return t(`place.${step.place}`);
    }
    const level = step.level ?? 0;
    const runs = runCounts[level] ?? 1;
    return runs > 1 ? t("place.tableRun", { level, run: runs - (step.run ?? 0) }) : t("place.table", { level });
  }

  function mark({ answer }: ReadStep): { glyph: GlyphName; role: Role } {
    switch (answer) {
      case "no":
        return { glyph: "filterNo", role: "ink" };
      case "falsePositive":
        return { glyph: "filterMaybe", role: "ink" };
      case "found":
        return { glyph: "found", role: "ink" };
      case "damaged":
        return { glyph: "down", role: "down" };
      case "absent":
      case "range":
      case "notReached":
        return { glyph: "dash", role: "quiet" };
    }
  }

  const answer = (step: ReadStep): string =>
    step.answer === "found" && step.place === "table" ? t("answer.foundTable") : t(`answer.${step.answer}`);
</script>

<section>
  <h2><span title={keyName}>{t("inside.read", { key: keyName })}</span></h2>
  <ol class="rows">
    {#each steps as step, index (index)}
      {const { glyph, role } = $derived(mark(step))}
      <li class="row">
        <span class="b">{index + 1}</span>
        <Icon name={glyph} {role} />
        <span>{place(step)}</span>
        <span class={step.answer === "found" ? "b" : step.answer === "damaged" ? "c-down" : "m"}>{answer(step)}</span>
      </li>
    {/each}
  </ol>
</section>

<style>
  .row {
    grid-template-columns: 20px 24px minmax(142px, auto) 1fr;
  }
  h2 span {
    min-width: 0;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
</style>
