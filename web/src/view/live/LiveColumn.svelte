<!-- The left column of a live cluster: its members, its load, the key that is looked at, the last that was Down. -->
<script lang="ts">
  import { decimal, list, number, shown } from "../../messages/index.svelte.ts";
  import { t } from "../../messages/later.ts";
  import { useView } from "../context.ts";
  import { hasSlots, isOneRedis } from "../kinds.ts";
  import { nameIn, namesIn } from "../names.ts";
  import { sentenceOf } from "../trouble.ts";
  import Siblings from "../key/Siblings.svelte";
  import WalkList from "../key/WalkList.svelte";
  import Collection from "./Collection.svelte";
  import HottestPartitions from "./HottestPartitions.svelte";
  import MemberList from "./MemberList.svelte";
  import Problems from "./Problems.svelte";

  let { isRoomy = false }: {
    /** In a phone's sheet, where members have a tab of their own and little is in sight at once. */
    isRoomy?: boolean;
  } = $props();
  const { scene, actions } = useView();
  const live = $derived(scene.live);
  const space = $derived(scene.picture?.keyspace ?? null);
  const key = $derived(scene.keyPicture);
  const database = $derived(scene.selectedDatabase);
  const rates = $derived((live?.rates ?? []).filter((one) => one !== null));
  const total = (part: "asked" | "failed"): number => Math.round(rates.reduce((sum, one) => sum + one[part], 0));
  const value = $derived(key?.siblings.length === 1 ? key.siblings[0] : undefined);
  const expiry = $derived.by(() => {
    const ms = value?.expiresAtMs ?? null;
    if (ms === null) return t("live.noExpiry");
    return t(ms <= (live?.wallMs ?? 0) ? "live.expired" : "live.expires", { time: new Date(ms).toLocaleString(shown.language) });
  });
  /** Of the key that was asked for. */
  const trouble = $derived(scene.fieldTrouble?.trouble ?? null);
  const seconds = (ms: number): string => decimal(ms / 1000, 1);
  let wanted = $state("");
  let address = $state("");
  const lastDown = $derived.by(() => {
    const down = live?.lastDown ?? null;
    if (down === null || live === null) {
      return null;
    }
    const holes = { node: nameIn(scene, down.node), reporters: list(namesIn(scene, down.reporters)), apart: seconds(down.apartMs) };
    return {
      isStill: down.backAfterMs === null,
      ago: t("live.ago", { seconds: Math.round((live.wallMs - down.atMs) / 1000) }),
      text: down.backAfterMs === null ? t("live.down", holes) : t("live.downBack", { ...holes, back: seconds(down.backAfterMs) }),
    };
  });

  function look(event: SubmitEvent): void {
    event.preventDefault();
    actions.selectKey(wanted === "" ? null : wanted);
  }

  function attach(event: SubmitEvent): void {
    event.preventDefault();
    actions.setMode("live", address);
  }
</script>

{#snippet counts()}
  {#if isOneRedis(scene)}
    {#await import("../overview/Databases.svelte") then { default: Databases }}<section class="databases"><Databases sizes={live?.report?.sizes ?? []} /></section>{/await}
  {:else if live && scene.picture}
    <section>
      <h2>{t("live.keys")}</h2>
      <div class="rows count">
        <span class="t28 b">{number(live.keys)}</span><span class="m t12">{t("live.keysHeld")}</span>
        {#if rates.length > 0}
          <div class="m t12 rate" data-rate>
            {t("live.rate", { rate: total("asked") })}
            {#if total("failed") > 0}<div class="c-down">{t("live.failing", { rate: total("failed") })}</div>{/if}
          </div>
        {/if}
      </div>
    </section>
  {/if}
{/snippet}
{#snippet looked()}
  {#if scene.picture}
    <HottestPartitions />
    <section>
      {#if key}
        <h2><span class="name">{key.key}</span>{#if hasSlots(scene)}<span class="end">{t("key.slot", { slot: key.slot })}</span>{/if}</h2>
        <WalkList {key} />
        <div class="t12 value" data-value>
          {#if key.collection}
            <span class="m">{t("live.value", { database })}</span> <Collection collection={key.collection} />
            <div class="m">{expiry}</div>
          {:else if value?.value != null}
            <span class="m">{t("live.value", { database })}</span> <span class="b">{value.value}</span>
            <div class="m">{expiry}</div>
          {:else if key.siblings.length <= 1}
            <span class="m">{t(value === undefined ? "live.noValue" : "live.deleted", { database })}</span>
          {/if}
        </div>
      {:else}
        <h2>{t("live.sibling")}</h2>
      {/if}
      <form class="find" onsubmit={look}>
        <label class="t12 m" for="live-key">{t("composer.key")}</label>
        <input
          id="live-key"
          class="field-in"
          bind:value={wanted}
          autocomplete="off"
          spellcheck="false"
          aria-invalid={trouble !== null}
          aria-describedby={trouble === null ? undefined : "live-key-trouble"}
        />
        <button type="submit" class="ul">{t("live.sibling")}</button>
        {#if trouble}<p id="live-key-trouble" class="c-down t12 wrong" role="alert">{sentenceOf(trouble)}</p>{/if}
      </form>
    </section>
  {/if}
  {#if key && key.siblings.length > 1}<Siblings {key} />{/if}
{/snippet}
{#snippet fallen()}
  {#if lastDown}
    <section>
      <h2>{t("live.lastDown")}<span class="end">{lastDown.ago}</span></h2>
      <p class="rows t12 last">{lastDown.text}</p>
    </section>
  {/if}
{/snippet}
{#snippet facts()}
  {#if scene.picture && space && !isOneRedis(scene)}
    <div class="m t12">{t("live.facts", { epoch: scene.picture.epoch, n: space.n, r: space.r, w: space.w })}</div>
  {/if}
{/snippet}

<h1 class={{ "hidden-text": isRoomy && scene.picture !== null }}>{t("live.cluster")}</h1>
{#if !isRoomy}{@render facts()}{/if}
{#if live === null || live.status === "refused" || (live.status !== "attached" && scene.picture === null)}
  <form class="find" onsubmit={attach}>
    <label class="t12 m" for="live-address">{t("live.address")}</label>
    <input id="live-address" class="field-in" bind:value={address} placeholder="127.0.0.1:7380" autocomplete="off" spellcheck="false" />
    <button type="submit" class="ul">{t("live.attach")}</button>
  </form>
{/if}
<Problems />
{#if isRoomy}
  {#if lastDown?.isStill}{@render fallen()}{/if}
  {@render looked()}
  {#if !lastDown?.isStill}{@render fallen()}{/if}
  {@render counts()}
  {@render facts()}
{:else}
  {#if scene.picture}
    <section>
      <h2>{t("live.members")}<span class="end">{t("live.requests")}</span></h2>
      <MemberList />
    </section>
  {/if}
  {@render counts()}
  {@render looked()}
  {@render fallen()}
{/if}

<style>
  h1.hidden-text + :global(section) {
    margin-top: 0;
  }
  .databases :global(:is(th, td)) {
    padding: 2px 8px 2px 0;
    font-size: 12px;
    text-align: left;
    vertical-align: top;
  }
  .databases :global(.r) {
    white-space: nowrap;
  }
  .count {
    padding-top: 10px;
    display: flex;
    flex-wrap: wrap;
    align-items: baseline;
    gap: 0 10px;
  }
  .rate {
    width: 100%;
    margin-top: 6px;
  }
  .last {
    padding-top: 4px;
  }
  .find {
    display: flex;
    align-items: baseline;
    gap: 10px;
    margin-top: 8px;
    flex-wrap: wrap;
  }
  .find input {
    flex: 1;
    min-width: 60px;
  }
  .wrong {
    width: 100%;
  }
  .value {
    margin-top: 4px;
  }
  .name,
  .value {
    overflow-wrap: anywhere;
  }
</style>
