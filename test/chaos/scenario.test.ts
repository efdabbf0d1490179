import { expect, it } from "vitest";
import { etcdKind } from "../support/server-process.ts";
import { ScenarioFailure, ScenarioSkipped, Stage } from "./scenario.ts";

const [IDLE, BUSY] = [0, 10];
const LIMIT_MS = 100;

function run(load: number, tookMs: number, isCorrect = true): Promise<void> {
  const kind = etcdKind("never-started");
  const stage = new Stage({ kind, portBase: 0, directory: "", seed: 1, long: false, machineLoad: () => load });
  return stage.run({
    run: async () => {
      stage.requireWithin("the failover", tookMs, LIMIT_MS);
      stage.require(isCorrect, "a write was lost");
    },
  });
}

it("passes a scenario that keeps its limit on a busy machine", async () => {
  await expect(run(BUSY, LIMIT_MS)).resolves.toBeUndefined();
});

it("fails a scenario that exceeds its limit on an idle machine", async () => {
  await expect(run(IDLE, LIMIT_MS + 1)).rejects.toThrow(ScenarioFailure);
});

it("skips a scenario whose limit was waived", async () => {
  await expect(run(BUSY, LIMIT_MS + 1)).rejects.toThrow(ScenarioSkipped);
});

it("fails a scenario that breaks another check after a waived limit", async () => {
  await expect(run(BUSY, LIMIT_MS + 1, false)).rejects.toThrow(ScenarioFailure);
});
