<!-- What the stage says when there is nothing to draw, or when what is drawn has stopped: a sentence and the ways out, in place. -->
<script lang="ts">
  import { t } from "../../messages/index.svelte.ts";
  import { useView } from "../context.ts";
  import { isAllDown } from "../remember.ts";
  import { isPassing, sentenceOf } from "../trouble.ts";
  import TroubleActions from "../TroubleActions.svelte";

  let { starting, x, y, room, events }: {
    starting: string;
    x: number;
    y: number;
    /** Inside the circle of nodes; where it is too little for a sentence, few words must do. */
    room: number;
    events: string;
  } = $props();
  const { scene } = useView();
  const ROOM_MIN = 150;
  /** Most starts are over before a word could be read. */
  const PATIENCE_MS = 400;
  let isSlow = $state(false);
  $effect(() => {
    isSlow = false;
    if (scene.isLoading) {
      const timer = setTimeout(() => (isSlow = true), PATIENCE_MS);
      return () => clearTimeout(timer);
    }
    return undefined;
  });
  const isSmall = $derived(room < ROOM_MIN);
  const trouble = $derived(scene.trouble);
  const sentence = $derived(trouble === null ? "" : sentenceOf(trouble, { event: events }));
  /** A lost connection is told in the header; a command that is not possible beside the composer; a wrong key beside its field. */
  const isOfField = $derived(trouble !== null && trouble.code === scene.fieldTrouble?.trouble.code);
  const isScene = $derived(trouble !== null && trouble.code !== "connectionLost" && !isPassing(trouble) && !isOfField);
</script>

{#if trouble && isScene}
  <div class="note" role="alert" style:left="{x}px" style:top="{y}px">
    <p class="b">{sentence}</p>
    <TroubleActions {trouble} />
  </div>
{:else if isAllDown(scene)}
  <div class={["note", { small: isSmall }]} role="status" style:left="{x}px" style:top="{y}px" style:max-width="{Math.max(72, room)}px">
    <p class={["b", { t12: isSmall }]}>{t(isSmall ? "stage.allDownShort" : "stage.allDown")}</p>
  </div>
{:else if scene.isLoading && isSlow}
  <div class="note" role="status" style:left="{x}px" style:top="{y}px">
    <p>{scene.mode === "live" ? t("stage.attaching", { address: scene.live?.address ?? "" }) : starting}</p>
  </div>
{/if}

<style>
  .note {
    position: absolute;
    transform: translate(-50%, -50%);
    max-width: 216px;
    text-align: center;
    background: var(--bg);
    padding: 6px 8px;
  }
  .small {
    padding: 2px;
  }
</style>
