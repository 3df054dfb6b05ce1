/** The console on the real core: faults, replays and two clusters. */
import { describe, expect, it } from "vitest";
import { PATIENCE_MS, realPage, until } from "./real-page.ts";

async function opened(hash = "") {
  const { app, shown } = await realPage(hash);
  app.actions.setSlowMotion(false);
  const model = await app.actions.console();
  /** Returns the last reply. */
  const run = async (...lines: string[]): Promise<string | undefined> => {
    model.run(lines.join("\n"));
    await until(() => expect(model.client.state).toBe("idle"));
    return model.entries.at(-1)?.reply?.text;
  };
  return { app, scene: app.scene, actions: app.actions, shown, model, run };
}

describe("the simulated console", { timeout: PATIENCE_MS }, () => {
  it("sends nothing of a transaction whose node has died, and goes on through another", async () => {
    const { app, scene, actions, model, run } = await opened();
    expect(await run("SELECT 1", "RPUSH jobs a", "MULTI", "RPUSH jobs b")).toBe("QUEUED");
    actions.crashOrRevive(0);
    await app.run({ until: scene.nowUs + 5_000_000 });
    await run("RPUSH jobs c", "EXEC");
    expect(model.entries.slice(-2).map(({ note }) => note)).toEqual(["lostMulti", "notSent"]);
    await run("RPUSH jobs d");
    expect(model.entries.at(-1)?.state).toBe("notDone");
    expect(model.entries.at(-1)?.note).toBe("unreachable");
    model.choose(1);
    expect(await run("LRANGE jobs 0 -1")).toBe('1) "a"');
  });

  it("calls a write unknown if its node dies under it, and does not send it again", async () => {
    const { app, actions, model, run } = await opened();
    actions.pause();
    const ended = run("SET k 1", "SET k 2");
    actions.crashOrRevive(0);
    actions.play();
    await ended;
    expect(model.entries.map(({ state }) => state)).toEqual(["unknown", "notDone"]);
    expect((await app.reproduction())?.script.match(/ SET /g)).toHaveLength(1);
  });

  it("stops a paste at a mistyped SELECT", async () => {
    const { run } = await opened();
    await run("SET k 1", "SELCT 1", "DEL k");
    expect(await run("GET k")).toBe('"1"');
  });

  it("calls a command behind MULTI not done if it is cancelled", async () => {
    const { actions, model, run } = await opened();
    await run("MULTI");
    actions.pause();
    const ended = run("SET k 1");
    model.client.cancel();
    await ended;
    expect(model.entries[1]?.state).toBe("notDone");
  });

  it("leaves a link with the same run, commands and key, and without a password", async () => {
    const { app, scene, actions, shown, run } = await opened();
    await run("AUTH hunter2");
    await run("SELECT 1", String.raw`LPUSH "할 일%" "\xff" ""`, "MULTI", 'LPOP "할 일%"', "EXEC");
    actions.pause();
    await actions.copyLink();
    expect((await app.reproduction())?.script).not.toContain("hunter2");
    const other = await opened(shown.at(-1));
    await until(() => expect(other.scene.digest).toBe(scene.digest));
    for (const one of [scene, other.scene]) {
      expect(one.requests.map(({ call }) => call?.words[0])).toEqual(["LPUSH", "EXEC"]);
      expect([one.selectedKey, one.selectedDatabase, one.trouble]).toEqual(["할 일%", 1, null]);
    }
    other.actions.play();
    expect(await other.run("SELECT 1", 'LPOP "할 일%"')).toBe(String.raw`"\xff"`);
  });

  it("keeps its database after a step back, which ends a blocked pop", async () => {
    const { app, scene, actions, model, run } = await opened();
    await run("SELECT 1");
    const popped = run("BLPOP jobs 0");
    await app.run({ until: scene.nowUs + 100_000 });
    actions.stepBack();
    await popped;
    await until(() => expect(scene.running).toBeNull());
    await app.run({ until: scene.nowUs + 500_000 });
    actions.play();
    await run("RPUSH jobs a");
    await app.run({ until: scene.nowUs + 500_000 });
    expect([await run("LLEN jobs"), model.client.database]).toEqual(["(integer) 1", 1]);
  });

  it("follows the last command while an earlier one is blocked", async () => {
    const { app, scene, model, run } = await opened();
    await run("SELECT 1");
    model.run("BLPOP jobs 0");
    model.choose(1);
    await run("INCR n");
    await app.run({ until: scene.nowUs + 3_000_000 });
    expect([scene.requests.at(-1)?.call?.words[0], scene.selectedKey]).toEqual(["BLPOP", "n"]);
  });

  it("asks both clusters of Side by side, and shows where they differ", async () => {
    const { scene, actions, model, run } = await opened();
    actions.compare(true);
    await until(() => expect(scene.twin?.scene.picture).toBeTruthy());
    scene.twin?.actions.setKeyspace({ resolve: "strong" });
    await until(() => expect([scene.twin?.scene.picture?.keyspace.mode, (scene.twin?.scene.nowUs ?? 0) > 2_000_000]).toEqual(["strong", true]));
    expect(await run("INCR n")).toContain("NOAPSAFE");
    await until(() => expect(model.entries.at(-1)?.otherReply?.text).toBe("(integer) 1"));
  });
});
