import { expect, test } from "vitest";
import { Phase, type Process, Scheduler } from "./scheduler.ts";
import { TraceHash } from "./trace.ts";

function setUp(): { scheduler: Scheduler; hash: TraceHash; log: string[]; process(index: number): Process; steps(): string[] } {
  const hash = new TraceHash();
  const scheduler = new Scheduler(hash);
  const log: string[] = [];
  return {
    scheduler,
    hash,
    log,
    process: (index) => ({ index, dead: false, blockedUntil: 0, parked: [], inputFirst: false }),
    steps: () => {
      const steps: string[] = [];
      while (scheduler.step(1e9)) steps.push(log.splice(0).join(" "));
      return steps;
    },
  };
}

test("a deferred callback runs in the same step as the callback that scheduled it", () => {
  const { scheduler, log, process, steps } = setUp();
  const a = process(0);
  const b = process(1);
  const say = (what: string) => () => void log.push(what);
  scheduler.after(
    1,
    () => {
      log.push("a");
      scheduler.after(0, say("a-end"), a, Phase.deferred);
      // Behind what was deferred: a step of its own.
      scheduler.after(0, say("b"), b);
    },
    a,
  );
  // At the same instant, and there first: what it put off comes after the input that waits already.
  scheduler.after(
    2,
    () => {
      log.push("c");
      scheduler.after(0, say("c-end"), a, Phase.deferred);
    },
    a,
  );
  scheduler.after(2, say("d"), a);
  expect(steps()).toEqual(["a a-end", "b", "c", "d c-end"]);
  expect(scheduler.executed).toBe(6);
});

test("a deferred callback waits while its process is paused, and is dropped when the process dies", () => {
  const { scheduler, log, process, steps } = setUp();
  const a = process(0);
  const b = process(1);
  scheduler.after(
    1,
    () => {
      log.push("a");
      scheduler.after(0, () => void log.push(`a-end at ${scheduler.now}`), a, Phase.deferred);
      scheduler.block(a, 5, false);
    },
    a,
  );
  scheduler.after(
    2,
    () => {
      log.push("b");
      scheduler.after(0, () => void log.push("b-end"), b, Phase.deferred);
      b.dead = true;
    },
    b,
  );
  expect(steps().filter((step) => step !== "")).toEqual(["a", "b", "a-end at 6"]);
});

test("the hash of a run covers deferred callbacks", () => {
  const runs = [Phase.deferred, undefined].map((phase) => {
    const { scheduler, hash, process, steps } = setUp();
    const a = process(0);
    scheduler.after(
      1,
      () => {
        if (phase !== undefined) scheduler.after(0, () => {}, a, phase);
      },
      a,
    );
    steps();
    return hash.value;
  });
  expect(runs[0]).not.toBe(runs[1]);
});

test("events far ahead come, also behind those of a dead process", () => {
  const { scheduler, log, process, steps } = setUp();
  const a = process(0);
  scheduler.after(1000, () => void log.push("a"), a);
  scheduler.after(5000, () => void log.push("world"));
  a.dead = true;
  expect(steps()).toEqual(["world"]);
});
