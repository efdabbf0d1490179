import { setImmediate as nextIteration } from "node:timers/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { runTier, type TierRun } from "./run-tier.ts";
import type { runCommand } from "./step.ts";
import type { Step } from "./steps.ts";

type FakeStep = Partial<Step> & { readonly prints?: string };

/** Each step takes its recorded time, and passes unless it prints something else. */
async function run(fakes: Record<string, FakeStep>, options: Partial<TierRun> = {}) {
  const log = vi.spyOn(console, "log").mockImplementation(() => undefined);
  onTestFinished(() => log.mockRestore());
  const steps = Object.fromEntries(Object.entries(fakes).map(([name, fake]) => [name, { run: name, seconds: 60, ...fake }]));
  const events: string[] = [];
  let nowMs = 0;
  const execute: typeof runCommand = async ([, , , name = ""]) => {
    events.push(`+${name}`);
    await nextIteration();
    events.push(`-${name}`);
    nowMs += 1000 * (steps[name]?.seconds ?? 0);
    return { status: 0, output: fakes[name]?.prints ?? "1 passed, 0 failed" };
  };
  const env = { HOLDFAST_NGINX: "/no/nginx", PATH: "" };
  const defaults = { steps, names: Object.keys(steps), isStrict: true, required: [], minutes: Infinity, failures: [], env };
  const { lines, total } = await runTier({ ...defaults, ...options }, execute, () => nowMs);
  return { text: lines.join("\n"), events: events.join(" "), ...total };
}

it("the release check names each missing program, and runs no step", async () => {
  const { text, ...rest } = await run({ a: {}, b: { needs: ["Wine"] } }, { required: ["Patroni", "nginx"] });
  expect(text.split("\n")).toEqual([
    "FAILED: missing Patroni: HOLDFAST_PATRONI is not set",
    "FAILED: missing nginx: /no/nginx does not exist (HOLDFAST_NGINX)",
    "FAILED: missing Wine: wine is not on the PATH",
  ]);
  expect(rest).toMatchObject({ events: "", failed: 3 });
});

it("CI skips a step without its program, but fails if no step is left", async () => {
  expect(await run({ a: {}, b: { needs: ["Wine"] } }, { isStrict: false })).toMatchObject({ passed: 1, failed: 0, skipped: 1 });
  expect(await run({ b: { needs: ["Wine"] } }, { isStrict: false })).toMatchObject({ failed: 1 });
});

it.each([false, true])("one skipped test fails the release check, but not CI (counted as one: %s)", async (countsAsOne) => {
  const steps = { a: { prints: "4000 passed, 0 failed, 1 skipped", countsAsOne } };
  expect(await run(steps)).toMatchObject({ failed: 1, text: expect.stringContaining("FAILED: a skipped 1 of 4001, but may skip 0") });
  expect(await run(steps, { isStrict: false })).toMatchObject({ failed: 0 });
});

it.each([
  ["490 passed, 0 failed, 10 skipped", 0],
  ["489 passed, 0 failed, 11 skipped", 1],
  ["0 passed, 0 failed, 1 skipped", 1],
])("with a cap on excused seeds, %s counts %i failures in every tier", async (prints, failed) => {
  for (const isStrict of [true, false])
    expect(await run({ a: {}, b: { prints, excusedPercentMax: 2 } }, { isStrict })).toMatchObject({ failed });
});

it("the summary names each excused seed with its reason", async () => {
  const excused = ["seed 7 skipped: J1: two leaders; excused because m1 leads (undetected-rollback)", "seed 9 skipped: another reason"];
  const prints = [excused[0], "progress", excused[1], "498 passed, 0 failed, 2 skipped"].join("\n");
  const { text, failed } = await run({ sim: { prints, excusedPercentMax: 2 } });
  expect(text).toContain(`2 skipped)\n  ${excused[0]}\n  ${excused[1]}\n`);
  expect(failed).toBe(0);
});

it("a run for a given time starts the steps that fit, and names the others", async () => {
  const { events, text } = await run({ a: { seconds: 120 }, b: { seconds: 120 }, c: {} }, { minutes: 3 });
  expect(events).toBe("+a -a +c -c");
  expect(text).toContain("b did not run");
});

it("only steps for one core run concurrently, and at most two", async () => {
  const { events } = await run({ a: {}, b: { oneCore: true }, c: { oneCore: true }, d: { oneCore: true }, e: {} });
  expect(events).toBe("+a -a +b +c -b +d -c -d +e -e");
});

it("the summary has each step's time and seeds", async () => {
  const { text } = await run({ a: { prints: "seeds: 7 from 100\n7 passed, 0 failed" } });
  expect(text).toBe("a took 60 s, usually 60 (7 passed, 0 failed, 0 skipped; seeds: 7 from 100)\nall steps took 1.0 minutes");
});
