/** The health of a live cluster, as words and a mark. */
import { t } from "../../messages/later.ts";
import { type Health, healthOf } from "../../model/health.ts";
import type { Scene } from "../../model/scene.ts";
import type { GlyphName, Role } from "../glyphs.ts";

export interface HealthLook {
  health: Health;
  word: string;
  /** How many members are up. */
  members: string;
  icon: GlyphName;
  role: Role;
}

export const HEALTH_MARKS: Readonly<Record<Health, Pick<HealthLook, "icon" | "role">>> = {
  unknown: { icon: "unknown", role: "muted" },
  notServing: { icon: "down", role: "down" },
  noWrites: { icon: "down", role: "down" },
  critical: { icon: "down", role: "down" },
  degraded: { icon: "unknown", role: "hint" },
  moving: { icon: "wait", role: "hint" },
  healthy: { icon: "check", role: "ink" },
};

export function healthLook({ picture, live }: Pick<Scene, "picture" | "live">): HealthLook {
  const health = healthOf(picture, live?.report ?? null);
  const nodes = picture?.nodes ?? [];
  const count = (state: string): number => nodes.filter((node) => node.state === state).length;
  const holes = { up: count("up"), total: nodes.length, suspects: count("suspect") };
  return { health, word: t(`health.${health}`), members: t(holes.suspects > 0 ? "health.upSuspect" : "health.up", holes), ...HEALTH_MARKS[health] };
}
