/** The kinds of scenes of which the page shows less. */
import type { Scene } from "../model/scene.ts";
import { ui } from "./ui.svelte.ts";

/** A live cluster with `--mode redis` has databases, and no hints or siblings. */
export const isOneRedis = ({ live }: Scene): boolean => live?.isOneRedis === true;

/** Such a cluster has slots only in a database that is sharded. */
export const hasSlots = (scene: Scene): boolean => !isOneRedis(scene) || scene.live?.isSingle === false;

/** The playground has only the cluster, a request and the faults, until the reader asks for all controls. */
export const isPlain = ({ mode, lesson, twin }: Scene): boolean => !ui.hasAllControls && mode === "simulated" && lesson === null && twin === null;
