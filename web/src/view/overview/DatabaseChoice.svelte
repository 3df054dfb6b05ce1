<!-- Chooses one of the cluster's databases. -->
<script lang="ts">
  import { lookUp, t } from "../../messages/overview.ts";
  import type { ClusterStatus } from "../../model/overview/overview.svelte.ts";

  interface Props {
    database: number;
    databases: ClusterStatus["databases"];
    onchoose: (database: number) => void;
  }

  let { database, databases, onchoose }: Props = $props();
  // A user without `+info` is not told which ones exist.
  const known = $derived(
    databases ?? Array.from({ length: 16 }, (_, id) => ({ id, mode: "" })),
  );
  const choices = $derived(
    known.some(({ id }) => id === database)
      ? known
      : [...known, { id: database, mode: "" }],
  );
</script>

<label>
  <span class="m">{t("keys.database")}</span>
  <select
    class="field-in"
    value={database}
    onchange={(event) => onchoose(Number(event.currentTarget.value))}
  >
    {#each choices as { id, mode } (id)}
      <option value={id}>
        {mode === ""
          ? id
          : lookUp(`keys.mode.${mode}`, "keys.mode.available", { id })}
      </option>
    {/each}
  </select>
</label>

<style>
  label {
    display: flex;
    align-items: center;
    gap: 8px;
    white-space: nowrap;
  }
  select {
    appearance: auto;
  }
</style>
