/** How wide the words in the corners of the stage are, whatever state they tell of: the ring does not move when that changes. */
import { t } from "../../messages/index.svelte.ts";
import { textWidth } from "../geometry/measured.svelte.ts";
import type { CornerWidths } from "../geometry/stage.ts";

/** Between the label of a fault and the cap of its key, and what that has beside its letters. */
const CAP = { gap: 9, padding: 10, min: 18 } as const;

const widest = (texts: readonly string[], weight?: 600): number => Math.max(...texts.map((text) => textWidth(text, 12, weight)));
const keyed = (texts: readonly string[], cap: string): number => widest(texts) + CAP.gap + Math.max(CAP.min, textWidth(cap, 11) + CAP.padding);

function quorum(): number {
  return widest([...t("quorum.meets").split("\n"), ...t("quorum.misses").split("\n"), ...t("quorum.stoodIn").split("\n"), t("resolve.siblings"), t("resolve.lww")]);
}

export function simulatedCorners(hasMatrix: boolean, nodes: readonly string[]): CornerWidths {
  const title = widest([t("faults.none"), ...nodes.map((node) => t("faults.title", { node }))], 600);
  const upperFaults = Math.max(title, keyed([t("faults.crash"), t("faults.cut"), t("faults.slow")], "X"));
  const lowerFaults = Math.max(keyed([t("faults.loss")], "L"), keyed([t("faults.halves"), t("faults.healAll")], "⇧C"), widest([t("faults.pick")]));
  return {
    hasMatrix,
    topLeft: hasMatrix ? widest([t("matrix.title")], 600) : 0,
    quorum: quorum(),
    lowerFaults,
    upperFaults,
    anyFault: Math.max(upperFaults, lowerFaults, keyed([t("faults.revive"), t("faults.heal"), t("faults.slowEnd"), t("faults.lossEnd")], "X")),
  };
}

/** `tracks` stands at the bottom right, and its first line is bold. */
export function liveCorners(tracks: readonly string[]): CornerWidths {
  const width = (lines: readonly string[]): number => Math.max(0, ...lines.map((line, index) => textWidth(line, 12, index === 0 ? 600 : 400)));
  return { hasMatrix: false, topLeft: 0, quorum: quorum(), lowerFaults: width(tracks), upperFaults: 0, anyFault: 0 };
}
