/** Every lesson on the real core, as the page plays it: its closing sentence has to be true there. */
import { beforeAll, describe, expect, it } from "vitest";
import { cellsOf } from "../../../wasm/npm/test/matrix.mjs";
import { words as en } from "../../src/messages/lessons/en.ts";
import { words as ko } from "../../src/messages/lessons/ko.ts";
import { fill, holesIn } from "../../src/messages/holes.ts";
import type { App } from "../../src/model/app.svelte.ts";
import { LESSON_NAMES, type LessonName } from "../../src/model/lesson-names.ts";
import { jobsOf } from "../../src/model/lessons/jobs.ts";
import { A, C, E } from "../../src/model/lessons/step.ts";
import { essayTexts, unexplained } from "../terms.mjs";
import { PATIENCE_MS, realPage, until } from "./real-page.ts";

async function lesson(hash: string): Promise<{ app: App; phase: (phase: string) => Promise<void>; shown: string[] }> {
  const { app, shown } = await realPage(hash);
  const phase = (name: string): Promise<void> => until(() => expect(app.scene.lesson?.phase).toBe(name));
  await phase("asked");
  return { app, phase, shown };
}

beforeAll(() => import("../../src/model/lessons/lessons.svelte.ts"), PATIENCE_MS);

/** The short run plays these in the browser only. */
const COSTLY: LessonName[] = ["ring", "gossip", "bloom"];

describe("a lesson", () => {
  it.each(cellsOf({ short: LESSON_NAMES.filter((name) => !COSTLY.includes(name)), long: COSTLY }))("%s: does what its closing sentences say", async (name: LessonName) => {
    const { app, shown } = await lesson(`#lesson=${name}`);
    const { scene, actions } = app;
    actions.setSlowMotion(false);
    actions.setSpeed(100);
    const steps = en.lessons[name]?.steps ?? [];
    expect(scene.lesson?.steps).toBe(steps.length);
    for (const [index, step] of steps.entries()) {
      await until(() => expect([scene.lesson?.step, scene.lesson?.phase]).toEqual([index, "asked"]));
      actions.lesson({ kind: "run" });
      await until(() => expect(scene.lesson?.phase).not.toMatch(/asked|running/));
      const told = { requests: scene.requests.map(({ verb, value, entry, outcome, why, received, startedUs, endedUs }) => ({ verb, value, entry, outcome, why, received, startedUs, endedUs })), result: scene.lesson?.result };
      expect(scene.lesson?.phase, JSON.stringify(told, null, 1)).toBe("answered");
      const { truth, facts } = scene.lesson?.result ?? { truth: null, facts: {} };
      expect(truth === null).toBe(step.choices === undefined);
      // Each hole of the sentence is filled with what the cluster says.
      expect(holesIn(step.close).filter((hole) => facts[hole] === undefined)).toEqual([]);
      expect(step.during !== undefined || scene.lesson?.run?.captions.length !== 0, "it has a caption").toBe(true);
      if (index + 1 < steps.length) actions.lesson({ kind: "next" });
    }
    expect(scene.lessonsDone).toContain(name);
    expect(shown).toContain(`#lesson=${name}`);
  }, PATIENCE_MS);

  it("is left by whoever does something, and goes back to the very moment of its question", async () => {
    const { app, phase } = await lesson("#lesson=copies");
    const { scene, actions } = app;
    const question = await app.reproduction();
    actions.setSlowMotion(false);
    actions.lesson({ kind: "run" });
    actions.crashOrRevive(4);
    await phase("playing");
    await until(() => expect(scene.isPlaying && scene.picture?.nodes[4]?.isRunning === false).toBe(true));
    actions.lesson({ kind: "again" });
    await phase("asked");
    expect(await app.reproduction()).toEqual(question);
    actions.lesson({ kind: "run" });
    await phase("answered");
    actions.lesson({ kind: "next" });
    await until(() => expect([scene.lesson?.step, scene.lesson?.phase]).toEqual([1, "asked"]));
    actions.lesson({ kind: "back" });
    await until(() => expect([scene.lesson?.step, scene.lesson?.phase]).toEqual([0, "asked"]));
    expect(await app.reproduction()).toEqual(question);
  }, PATIENCE_MS);
});

describe("the queue", () => {
  it("refuses the reader's job without a majority, and has all others when an owner is back", async () => {
    const { app: { scene, actions }, phase } = await lesson("#lesson=queue");
    actions.setSlowMotion(false);
    actions.setSpeed(100);
    const act = async (what: Parameters<typeof actions.lesson>[0]): Promise<void> => {
      const { nowUs } = scene;
      actions.lesson(what);
      await until(() => expect(scene.nowUs).toBeGreaterThan(nowUs + 5_000_000));
    };
    actions.lesson({ kind: "run" });
    await phase("answered");
    await act({ kind: "poke", fault: { kind: "crash", node: A } });
    await act({ kind: "send", verb: "put", through: C });
    expect(scene.calls.at(-1)?.outcome).toBe("notDone");
    await act({ kind: "poke", fault: { kind: "restart", node: E } });
    await act({ kind: "send", verb: "get", through: C });
    expect(jobsOf(scene.calls)).toEqual({ waiting: ["job3"], working: [], done: ["job1", "job2"] });
  }, PATIENCE_MS);

  it("has the same result when its second step is made again from the script", async () => {
    const { app: { scene, actions }, phase } = await lesson("#lesson=queue");
    actions.setSlowMotion(false);
    actions.setSpeed(100);
    for (const kind of ["run", "next", "run", "again", "run"] as const) {
      actions.lesson({ kind });
      await phase(kind === "run" ? "answered" : "asked");
    }
    expect(jobsOf(scene.calls)).toEqual({ waiting: [], working: [], done: ["job1", "job2", "job3"] });
  }, PATIENCE_MS);
});

describe("the words of lessons", () => {
  it("say the same in both languages, with the same holes", () => {
    expect(Object.keys(ko.lessons)).toEqual(Object.keys(en.lessons));
    expect(Object.keys(en.lessons)).toEqual([...LESSON_NAMES]);
    for (const [name, text] of Object.entries(en.frame)) expect(holesIn(Object.entries(ko.frame).find(([one]) => one === name)?.[1] ?? ""), name).toEqual(holesIn(text));
    for (const name of LESSON_NAMES) {
      const shape = (words: typeof en): unknown => words.lessons[name]?.steps.map(({ close, adjusted, choices, ask, during, more }) => [holesIn(close), adjusted?.map(holesIn), choices?.length, ask !== undefined, during !== undefined, more !== undefined]);
      expect(shape(ko), name).toEqual(shape(en));
    }
  });

  // The labels of figures are checked in the browser.
  it.each([["en", en], ["ko", ko]] as const)("explain each term at its first use, in their own order and in the essay's: %s", (language, { lessons }) => {
    const textsOf = (name: string): string[] =>
      (lessons[name]?.steps ?? []).flatMap(({ say, ask = "", choices = [], during = "", close, more = "" }) => [say, ask, ...choices, during, close, more].map((text) => fill(text, () => "")));
    expect(unexplained(LESSON_NAMES.flatMap(textsOf), language)).toEqual([]);
    expect(unexplained(essayTexts(language, (name) => textsOf(name).join(" ")), language)).toEqual([]);
    expect(unexplained(LESSON_NAMES.toReversed().flatMap(textsOf), language)).not.toEqual([]);
  });

  it("put no particle behind a hole in Korean, and speak politely", () => {
    const texts = Object.values(ko.lessons).flatMap(({ steps }) => steps.flatMap(({ say, ask, during, close, adjusted = [], more }) => [...adjusted, say, ask ?? "", during ?? "", close, more ?? ""]));
    for (const text of [...texts, ...Object.values(ko.frame)]) {
      expect(text).not.toMatch(/\}(?:은|는|이|가|을|를|와|과|으로|로)(?=[\s.,:]|$)/u);
      expect(text).not.toMatch(/(?:다|까|시오|하라)(?=[.:!?]|$)/u);
    }
  });
});
