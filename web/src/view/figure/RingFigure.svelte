<!-- The ring as a figure: a note beside each node, and a click or a key that kills a node or cuts a link. -->
<script lang="ts">
  import { t } from "../../messages/figures.ts";
  import { useScene } from "../context.ts";
  import { figureLayout, type Room } from "../geometry/figure.ts";
  import { evenAngles, MESH_MAX, nodePoints, tokenAngles } from "../geometry/stage.ts";
  import type { DialKind, FigureDetail } from "../stage/figure.ts";
  import NodeButtons from "../stage/NodeButtons.svelte";
  import Ring from "../stage/Ring.svelte";
  import CutName from "./CutName.svelte";
  import LinkButtons from "./LinkButtons.svelte";
  import type { Note } from "./note.ts";
  import Notes from "./Notes.svelte";
  import { cutOrHeal, killOrStart, type Poke } from "./pokes.ts";

  let { room, notes, dial, detail = {}, onPoke }: {
    room: Room;
    /** One for each node. */
    notes: readonly Note[];
    dial: DialKind;
    detail?: Partial<FigureDetail>;
    onPoke: (poke: Poke) => void;
  } = $props();
  const scene = useScene();
  let current = $state(0);
  const count = $derived(notes.length);
  const isFew = $derived(count <= MESH_MAX);
  const layout = $derived(figureLayout(room, tokenAngles(scene.picture) ?? evenAngles(count), isFew, dial === "table"));
  const points = $derived(nodePoints(layout));
  const figure = $derived<FigureDetail>({
    tones: notes.map(({ tone }) => tone),
    hasKey: dial !== "none",
    // Only until it is declared Down: after that the arrows would hide the requests.
    showsSuspicion: (node) => scene.picture?.nodes[node]?.state === "stopped",
    showsFlight: ({ glyph, label }) => glyph !== "probe" && label !== "flight.repair",
    ...detail,
  });

  /** The same keys as in the playground. */
  function onKey(node: number, event: KeyboardEvent): void {
    const key = event.ctrlKey || event.metaKey || event.altKey ? "" : event.key.toLowerCase();
    if (key === "x") onPoke(killOrStart(scene, node));
    if (key === "c") onPoke(cutOrHeal(scene, node, [...notes.keys()].filter((other) => other !== node)));
  }
</script>

<div class="ring" role="group" aria-label={t("stage.label")} data-ring>
  <div class="buttons">
    <NodeButtons {layout} {points} {current} labelOf={(node) => killOrStart(scene, node).label} onPress={(node) => onPoke(killOrStart(scene, node))} onMove={(node) => (current = node)} {onKey} />
  </div>
  <Ring {layout} {points} {dial} {figure}>
    <CutName {layout} em={room.em} />
    {#if isFew}<LinkButtons {points} reach={Math.min(24, layout.nodeRing / 4)} {onPoke} />{/if}
  </Ring>
  {#if isFew}<Notes {layout} em={room.em} {notes} key={figure.hasKey ? scene.keyPicture : null} />{/if}
  {#if (scene.picture?.cuts.length ?? 0) > 0}<span class="hidden-text" role="img" aria-label={t("poke.isCut")}></span>{/if}
</div>

<style>
  .ring {
    position: absolute;
    inset: 0;
    isolation: isolate;
    user-select: none;
    touch-action: manipulation;
    -webkit-tap-highlight-color: transparent;
  }
  /* First for the keyboard, and above the links for the pointer. */
  .buttons {
    position: relative;
    z-index: 1;
  }
</style>
