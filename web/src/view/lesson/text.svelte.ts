/** The words of lessons in the language that is shown, and the sentences that are made of them. */
import { fill } from "../../messages/holes.ts";
import { list, number, shown } from "../../messages/index.svelte.ts";
import { type LessonWords, type StepWords, lessonWords } from "../../messages/lessons/words.ts";
import { LESSON_NAMES } from "../../model/lesson-names.ts";
import type { Caption } from "../../model/lessons/captions.ts";
import type { LessonResult, LessonScene, Scene } from "../../model/scene.ts";
import { nameIn, namesIn } from "../names.ts";

class Text {
  words = $state.raw<LessonWords | null>(null);
  isMissing = $state(false);

  /** To be called in an effect, which then follows the language. */
  load(): void {
    const { language } = shown;
    lessonWords(language).then(
      (found) => {
        if (language === shown.language) [this.words, this.isMissing] = [found, false];
      },
      () => (this.isMissing = true),
    );
  }

  stepOf({ name, step }: LessonScene): StepWords | undefined {
    return this.words?.lessons[name]?.steps[step];
  }

  titleOf(name: string): string {
    return this.words?.lessons[name]?.title ?? "";
  }
}

export const text = new Text();

/** A word or sentence that all lessons share. */
export function w(name: keyof LessonWords["frame"], holes: Readonly<Record<string, string | number>> = {}): string {
  return fill(text.words?.frame[name] ?? "", (hole) => {
    const value = holes[hole];
    return typeof value === "number" ? number(value) : value;
  });
}

export function closingOf(scene: Scene, close: string, { facts }: LessonResult): string {
  return fill(close, (name) => {
    const fact = facts[name];
    return typeof fact === "object" ? list(namesIn(scene, fact.nodes)) : typeof fact === "number" ? number(fact) : fact;
  });
}

/** "W 2" or "R 1"; nothing where there is no choice, or before the lesson that explains them. */
export function quorumName(scene: Scene, verb: string, needed: number | null): string {
  const space = scene.picture?.keyspace;
  if (space === undefined || space.n === 1 || space.mode === "strong") return "";
  if (scene.lesson !== null && LESSON_NAMES.indexOf(scene.lesson.name) < LESSON_NAMES.indexOf("quorum")) return "";
  return verb === "get" ? `R\u00a0${String(needed ?? space.r)}` : `W\u00a0${String(needed ?? space.w)}`;
}

export function captionOf(scene: Scene, { move: { ask, call, fault }, nodes }: Caption): string {
  if (call !== undefined) return w("moveCall", { node: nameIn(scene, call.through), command: call.words[0] ?? "" });
  if (ask !== undefined) {
    const quorum = quorumName(scene, ask.verb, ask.r ?? ask.w);
    return w(ask.verb === "get" ? "moveGet" : "movePut", { node: nameIn(scene, ask.through), value: ask.value, quorum: quorum === "" ? "" : ` (${quorum})` });
  }
  const node = nodes.length > 1 && nodes.length === scene.picture?.nodes.length ? w("everyNode") : list(namesIn(scene, nodes));
  switch (fault?.kind) {
    case "crash":
      return w(fault.power === true ? "movePower" : "moveCrash", { node });
    case "wipe":
      return w("moveWipe", { node });
    case "restart":
      return w("moveStart", { node });
    case "drain":
      return w("moveDrain", { node });
    case "slow":
      return w("moveSlow", { node, ms: fault.ms });
    case "cut":
      return w("moveCut", { one: namesIn(scene, fault.one).join(", "), other: namesIn(scene, fault.other).join(", ") });
    case "heal":
      return w("moveHeal");
    case "loss":
    case undefined:
      return "";
  }
}
