<!-- The left column: one key, its walk, the request on it, its versions. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { useView } from "../context.ts";
  import { actorName, nameIn } from "../names.ts";
  import { isAllDown } from "../remember.ts";
  import Icon from "../parts/Icon.svelte";
  import PartMissing from "../parts/PartMissing.svelte";
  import Placement from "./Placement.svelte";
  import Tally from "./Tally.svelte";
  import WalkList from "./WalkList.svelte";

  let { isRoomy = false }: { isRoomy?: boolean } = $props();
  const { scene, actions } = useView();
  const key = $derived(scene.keyPicture);
  const request = $derived(scene.requests.find((one) => one.number === scene.followed) ?? null);
  const value = $derived(key?.siblings.length === 1 ? key.siblings[0] : undefined);

  const nobody = $derived(isAllDown(scene));
  /** Started again: the one that is looked at, or the first. */
  const first = $derived(scene.selectedNode ?? 0);

  function putFirst(): void {
    actions.setDraft({ verb: "put", ...(scene.draft.key === "" ? { key: "cart:42", value: "milk" } : {}) });
    actions.send();
  }
</script>

{#snippet nobodyAnswers()}
  <p class="c-down lead">{t("stage.allDown")}</p>
  <button type="button" class="ul" onclick={() => actions.crashOrRevive(first)}>{t("stage.startOne", { node: nameIn(scene, first) })}</button>
{/snippet}

{#if key}
  <div class={["head", { roomy: isRoomy }]}>
    <h1 class="two-lines" title={key.key}>{key.key}</h1>
    <div class="m t12">{isRoomy ? t("key.slot", { slot: key.slot }) : t("key.facts", { slot: key.slot, partition: key.partition, database: scene.selectedDatabase })}</div>
  </div>
  {#if nobody}{@render nobodyAnswers()}{/if}
  <section>
    <h2 class={{ "hidden-text": isRoomy }}>{t("key.walk", { partition: key.partition })}</h2>
    <WalkList {key} {isRoomy} />
  </section>
  <!-- On a phone the stage has the tally, so what is kept comes first. -->
  {#if !isRoomy && request}<Tally {request} />{/if}
  {#if key.siblings.length > 1}
    {#await import("./Siblings.svelte") then { default: Siblings }}<Siblings {key} />{:catch}<PartMissing />{/await}
  {:else if value}
    <section>
      <h2>{t("siblings.newest")}<span class="end">{actorName(scene, value.dot)}</span></h2>
      <p class={["rows value", { deleted: value.value === null }]}>{#if value.value === null}<Icon name="tombstone" role="ink" />{t("siblings.tombstone")}{:else}{value.value}{/if}</p>
    </section>
  {/if}
  {#if isRoomy && request}<Tally {request} />{/if}
{:else if nobody && scene.selectedKey !== null}
  <h1 class="two-lines" title={scene.selectedKey}>{scene.selectedKey}</h1>
  {@render nobodyAnswers()}
{:else}
  <h1>{t("key.none")}</h1>
  <p class="m lead">{t("key.noneHint")}</p>
  {#if scene.mode === "simulated"}<button type="button" class="ul" onclick={putFirst}>{t("composer.first")}</button>
    <p class="m lead story">{t("key.story")}</p>
    <button type="button" class="ul" onclick={() => actions.openRecorded()}>{t("error.recorded")}</button>{/if}
{/if}
{#if scene.mode === "simulated"}<Placement />{/if}

<style>
  .roomy {
    display: flex;
    align-items: baseline;
    justify-content: space-between;
    gap: 12px;
  }
  .roomy + section {
    margin-top: 8px;
  }
  .lead {
    margin: 4px 0 8px;
  }
  .story {
    margin-top: 20px;
  }
  .deleted {
    display: flex;
    align-items: center;
    gap: 8px;
  }
  .value {
    padding-top: 6px;
    overflow-wrap: anywhere;
  }
</style>
