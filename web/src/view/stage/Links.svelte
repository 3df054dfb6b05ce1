<!-- Between the nodes: who can reach whom, who suspects whom, where the network is cut. -->
<script lang="ts">
  import { useScene } from "../context.ts";
  import { cutLine, halvesOf } from "../geometry/cut.ts";
  import { short, type Point } from "../geometry/polar.ts";
  import { MESH_MAX, type StageLayout } from "../geometry/stage.ts";
  import { isDown } from "../names.ts";
  import type { FigureDetail } from "./figure.ts";

  let { layout, points, figure, part }: { layout: StageLayout; points: readonly Point[]; figure: FigureDetail | null; part: "mesh" | "marks" } = $props();
  const scene = useScene();
  const picture = $derived(scene.picture);
  const nodes = $derived(picture?.nodes ?? []);

  const isCut = (one: number, other: number): boolean => picture?.cuts.some(([from, to]) => (from === one && to === other) || (from === other && to === one)) === true;

  const mesh = $derived.by(() => {
    const lines = { whole: "", broken: "" };
    if (points.length > MESH_MAX) {
      return lines;
    }
    points.forEach((a, i) => {
      points.slice(i + 1).forEach((b, offset) => {
        const broken = isDown(nodes[i]?.state) || isDown(nodes[i + 1 + offset]?.state) || isCut(i, i + 1 + offset);
        lines[broken ? "broken" : "whole"] += `M${short(a.x)} ${short(a.y)}L${short(b.x)} ${short(b.y)}`;
      });
    });
    return lines;
  });

  const suspicions = $derived(
    (picture?.suspicions ?? []).flatMap(({ by, of, own }) => {
      const [a, b] = [points[by], points[of]];
      if (!own || figure?.showsSuspicion(of) === false || a === undefined || b === undefined) {
        return [];
      }
      // Arrows of all that suspect somebody would be one red surface; those who count are named by the core.
      if (points.length > MESH_MAX && nodes[of]?.reporters.includes(by) !== true) {
        return [];
      }
      const [dx, dy] = [b.x - a.x, b.y - a.y];
      const length = Math.hypot(dx, dy) || 1;
      const clear = Math.min(layout.nodeRadius + (layout.compact ? 6 : 10), length / 4);
      const at = (distance: number): string => `${short(a.x + (dx / length) * distance)} ${short(a.y + (dy / length) * distance)}`;
      return [{ id: `${String(by)} ${String(of)}`, path: `M${at(clear)}L${at(length - clear)}`, tip: at(length - clear), angle: (Math.atan2(dy, dx) * 180) / Math.PI }];
    }),
  );

  /** A line across the ring says that everybody on one side is cut off from everybody on the other. */
  const parted = $derived(halvesOf(picture?.cuts ?? [], nodes.length).filter(({ one, other }) => one.length + other.length === nodes.length));
  /** Single links that are cut, each with a mark of its own. */
  const broken = $derived(
    parted.some((halves) => cutLine(layout, halves) !== null) || (parted.length > 0 && points.length > MESH_MAX)
      ? []
      : (picture?.cuts ?? []).flatMap(([from, to]) => {
          const [a, b] = [points[from], points[to]];
          if (a === undefined || b === undefined || (from > to && picture?.cuts.some(([one, other]) => one === to && other === from))) return [];
          const angle = (Math.atan2(b.y - a.y, b.x - a.x) * 180) / Math.PI;
          return [{ id: `${String(from)} ${String(to)}`, place: `translate(${short((a.x + b.x) / 2)} ${short((a.y + b.y) / 2)}) rotate(${short(angle)})` }];
        }),
  );
  const cuts = $derived(
    parted.flatMap((halves) => {
      const line = cutLine(layout, halves);
      if (line === null) {
        return [];
      }
      const angle = Math.atan2(line.to.y - line.from.y, line.to.x - line.from.x);
      return [{ line, dx: Math.sin(angle) * 2.6, dy: -Math.cos(angle) * 2.6 }];
    }),
  );
</script>

{#if part === "mesh"}
  <path d={mesh.whole} stroke="var(--hair)" />
  <path d={mesh.broken} stroke="var(--hair)" stroke-dasharray="2 4" />
{:else}
  {#each cuts as { line, dx, dy }, index (index)}
    {#each [1, -1] as side (side)}
      <line class="cut" x1={line.from.x + dx * side} y1={line.from.y + dy * side} x2={line.to.x + dx * side} y2={line.to.y + dy * side} stroke="var(--down)" stroke-width="1.4" />
    {/each}
  {/each}
  {#each broken as { id, place } (id)}
    <path class="cut-link" d="M-2.6-8V8M2.6-8V8" stroke="var(--down)" stroke-width="1.6" transform="{place} scale({figure === null ? 1 : short(layout.nodeRadius / 15)})" />
  {/each}
  {#each suspicions as one (one.id)}
    <path d={one.path} stroke="var(--down)" stroke-width="1.2" stroke-dasharray="1.5 3.5" stroke-linecap="round" />
    <path d="M-6-4L0 0-6 4" fill="none" stroke="var(--down)" stroke-width="1.4" transform="translate({one.tip}) rotate({short(one.angle)})" />
  {/each}
{/if}
