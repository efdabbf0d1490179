import { expect, it } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { objectBursts } from "../../../test/support/object-bursts.ts";
import { Machine, revision } from "../../../test/support/segment-machine.ts";
import { eventually } from "../../../test/support/waiting.ts";
import { silentLogger } from "../../base/logger.ts";
import { seededRandom } from "../../base/random.ts";
import { type Backend, createBatch } from "../../storage/backend/index.ts";
import type { State } from "../state/state.ts";
import { Reclaimer } from "./reclaimer.ts";

function reclaimerOf(backend: Backend): { clock: ManualClock; lines: string[]; reclaimer: Reclaimer } {
  const clock = new ManualClock();
  const lines: string[] = [];
  const log = (_fields: object, message: string): void => void lines.push(message);
  const writer = { checkpointSequence: 0 };
  const state = { backend, writer, store: { appended: { bytes: 0 } } } as unknown as State;
  const logger = { ...silentLogger, info: log, warn: log };
  const reclaimer = new Reclaimer({ clock, logger, state: () => state, isHalted: () => false, isCompacting: () => false });
  return { clock, lines, reclaimer };
}

it("a conversion without disk space says so once, and resumes without a write", async () => {
  const machine = new Machine();
  const first = await machine.open(4 << 20);
  const values = createBatch();
  for (const [i, value] of objectBursts(seededRandom(1), 1, 100).entries()) values.put(revision(i + 1), value);
  await first.write(values);
  const backend = await machine.reopenAsFormat2(first, 4 << 20);
  machine.disk.faults.freeBytes = 100 << 20;
  const { clock, lines, reclaimer } = reclaimerOf(backend);
  reclaimer.consider();
  for (const freeBytes of [100 << 20, 200 << 20]) {
    await eventually("the conversion waits", () => lines.length > 1 && reclaimer.running === undefined);
    machine.disk.faults.freeBytes = freeBytes;
    await clock.advanceAsync(5000);
  }
  await reclaimer.running;
  expect(lines).toEqual([
    "converting the store to format 3",
    expect.stringContaining("waits for disk space"),
    "converted the store to format 3",
  ]);
});

it("poor dictionaries are replaced a few seconds after a start, without a write", async () => {
  const machine = new Machine();
  const backend = await machine.open(2 << 20);
  const batch = createBatch();
  for (const [i, value] of objectBursts(seededRandom(1), 3, 1000).entries()) batch.put(revision(i + 1), value);
  await backend.write(batch);
  const { fileBytes } = machine;
  const { clock, reclaimer } = reclaimerOf(backend);
  reclaimer.consider();
  await reclaimer.running;
  expect(machine.fileBytes).toBe(fileBytes);
  await clock.advanceAsync(5000);
  await reclaimer.running;
  expect(machine.fileBytes).toBeLessThan(fileBytes / 2);
});
