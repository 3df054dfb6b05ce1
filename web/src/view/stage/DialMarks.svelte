<!-- Ticks, letters and slot numerals of the dial: above the coloured arcs of the walk. -->
<script lang="ts">
  import { useScene } from "../context.ts";
  import { letters, quarters, ticks } from "../geometry/dial.ts";
  import { textWidth } from "../geometry/measured.svelte.ts";
  import type { Spot } from "../geometry/labels.ts";
  import { short, turn } from "../geometry/polar.ts";
  import { LETTERED_PARTITIONS_MAX, type StageLayout } from "../geometry/stage.ts";
  import { nameIn } from "../names.ts";
  import type { FigureDetail } from "./figure.ts";

  let { layout, numerals, held, busy, figure, isClockwise }: {
    layout: StageLayout;
    /** Of the quarters. */
    numerals: readonly (Spot & { readonly text: string })[];
    /** Partitions that the walk has coloured, with the class of their letter. */
    held: ReadonlyMap<number, string>;
    /** Angles at which the walk stands; numerals make room for it. */
    busy: readonly number[];
    figure: FigureDetail | null;
    isClockwise: boolean;
  } = $props();
  const scene = useScene();

  const owners = $derived(scene.picture?.owners ?? []);
  const count = $derived(owners.length || 64);
  const isTracked = $derived(count > LETTERED_PARTITIONS_MAX);
  const lines = $derived(isTracked ? { fine: "", quarters: quarters(layout) } : ticks(layout, count));
  /** A name that is wider than its arc would run into its neighbours'. */
  const room = $derived(((layout.radius - layout.band / 2) * 2 * Math.PI) / count);
  const fits = (node: number): boolean => textWidth(nameIn(scene, node), 11, 700) + 4 <= room;
  /** On a phone only the table has letters, for nothing else shows that it deals the partitions out. */
  const hasLetters = $derived(!layout.compact || (!isClockwise && scene.mode === "simulated"));
  const shown = $derived(
    isTracked ? [] : letters(layout, owners).filter((one) => held.has(one.partition) || figure !== null || (hasLetters && (fits(one.node) || one.node === scene.selectedNode))),
  );
  const free = $derived(numerals.filter((_, quarter) => !busy.some((angle) => Math.abs(turn(angle, quarter * 90)) < 6)));
  const ANCHORS = { start: "", middle: "mid-a", end: "end-a" } as const;

  function letterClass(partition: number, node: number): string {
    return held.get(partition) ?? (node === scene.selectedNode && figure === null ? "b c-ink" : "c-quiet");
  }
</script>

<path d={lines.fine} stroke="var(--rule)" />
<path d={lines.quarters} stroke="var(--{figure !== null ? 'rule' : 'ink'})" stroke-width="1.4" />
{#each shown as letter (letter.partition)}
  <text class="mid-a {letterClass(letter.partition, letter.node)}" font-size="11" x={short(letter.x)} y={short(letter.y)}>{nameIn(scene, letter.node)}</text>
{/each}
{#each free as one (one.text)}
  <text class="c-quiet {ANCHORS[one.anchor]}" font-size="11" x={short(one.x)} y={short(one.y)}>{one.text}</text>
{/each}
