<!-- The lesson's cluster as the ring, in the room that the stage has left. -->
<script lang="ts">
  import type { Snippet } from "svelte";
  import { useScene } from "../../context.ts";
  import type { Note } from "../../figure/note.ts";
  import RingFigure from "../../figure/RingFigure.svelte";
  import type { DialKind, FigureDetail } from "../../stage/figure.ts";
  import { usePoke } from "../poke.ts";
  import Area from "./Area.svelte";

  let { name, notes, dial = "none", detail = {}, middle }: { name: string; notes: readonly Note[]; dial?: DialKind; detail?: Partial<FigureDetail>; middle?: Snippet } = $props();
  const onPoke = usePoke();
  const scene = useScene();
  /** Messages that happen to be under way when a step ends are no part of its result. */
  const isAtRest = $derived(!scene.isPlaying && scene.lesson?.phase !== "running");
</script>

<!-- Twenty nodes need a larger ring to be hit one by one. -->
<Area {name} least={notes.length > 12 ? "230px" : "180px"}>
  {#snippet children(room)}
    <RingFigure room={{ ...room, em: Math.min(room.em, Math.max(12, Math.round(room.height / 26))) }} {notes} {dial} detail={isAtRest ? { ...detail, showsFlight: () => false } : detail} {onPoke} />
    {@render middle?.()}
  {/snippet}
</Area>
