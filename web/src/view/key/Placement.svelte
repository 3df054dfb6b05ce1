<!--
  How a simulated cluster chooses the owners of a key. Another choice starts a
  new cluster.
-->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import type { Placement } from "../../model/scene.ts";
  import { useView } from "../context.ts";

  const { scene, actions } = useView();
  const PLACEMENTS = ["ring", "table"] as const;
  const group = $props.id();
  let last: Placement = "ring";
  /**
   * A cluster that has not formed yet does not tell, and the choice must not
   * flicker meanwhile.
   */
  const placement = $derived.by(() => {
    const { nodes = [], owners = [] } = scene.picture ?? {};
    if (owners.length > 0)
      last = nodes.some(({ tokens }) => tokens?.length) ? "ring" : "table";
    return last;
  });
</script>

<section
  role="group"
  aria-label={t("placement.label")}
  data-placement={placement}
>
  <h2>{t("placement.label")}</h2>
  {#each PLACEMENTS as one (one)}
    <label>
      <input
        type="radio"
        name={group}
        checked={one === placement}
        onchange={() => actions.setKeyspace({ placement: one })}
      />
      {t(`placement.${one}`)}
    </label>
  {/each}
  <p class="m t12">{t(`placement.${placement}Rule`)}</p>
</section>

<style>
  label {
    display: inline-flex;
    align-items: center;
    gap: 6px;
    min-height: 30px;
    margin-right: 12px;
    cursor: pointer;
  }
  input {
    accent-color: var(--owner);
  }
</style>
