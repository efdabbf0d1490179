/** The window's size, in a model of a cluster whose disks and CPUs have a given speed. */
import { describe, expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { PutRequest } from "../../api/index.ts";
import { Flow } from "../../base/scheduler/flow.ts";
import { Scheduler } from "../../base/scheduler/scheduler.ts";
import { raftRequest } from "./raft-request.ts";
import { type WindowPlace, WriteWindow } from "./write-window.ts";
import { QUIET_MS } from "./writers.ts";

const PUT = raftRequest("put", PutRequest.create());
const WEIGHT = 16;
const QUIET_PAUSE_MS = 300;

interface Load {
  /** The rate at which the CPU is fully used, in small writes. */
  readonly writesPerMs: number;
  /** One busy client for each entry, on the member with that number. */
  readonly busyOn?: readonly number[];
  readonly quietOn?: number | undefined;
  /** The weight of a busy client's write. */
  readonly weight?: number;
}

interface Write {
  readonly member: number;
  readonly flow: Flow;
  readonly weight: number;
  readonly sentMs: number;
  place?: WindowPlace;
}

/**
 * All writes in the log share one commit. Half of their CPU time comes before their responses. The
 * other half is spent on those and on new requests, and delays the next commit.
 */
function cluster({ writesPerMs, busyOn = [0], quietOn, weight = WEIGHT }: Load) {
  const clock = new ManualClock();
  const scheduler = () => new Scheduler(clock, setImmediate);
  const windows = Array.from({ length: 3 }, () => new WriteWindow({ clock, scheduler: scheduler(), scannedKeys: () => 0 }));
  const quiet = new Flow("quiet");
  const log: Write[] = [];
  let nextQuietMs = 0;
  let earlierWeight = 0;

  function send(member: number, flow: Flow): void {
    const window = windows[member] as WriteWindow;
    const write: Write = { member, flow, weight: flow === quiet ? 1 : weight, sentMs: clock.monotonicMs() };
    const place = window.tryEnter(flow, write.weight, write.sentMs);
    if (place !== undefined) log.push(write);
    write.place = place ?? window.wait(flow, write.weight, Number.POSITIVE_INFINITY, () => log.push(write));
  }

  async function commit(commitMs: number): Promise<Write[]> {
    const batch = log.splice(0);
    const batchWeight = batch.reduce((sum, write) => sum + write.weight, 0);
    clock.advance(commitMs + (earlierWeight + batchWeight) / 2 / writesPerMs);
    earlierWeight = batchWeight;
    for (const write of batch) {
      for (const [member, window] of windows.entries()) {
        if (member === write.member) window.leave(write.place as WindowPlace, true);
        else window.onOtherRequest({ ...PUT, username: write.flow.client }, 8192 * (write.weight - 1));
      }
    }
    await Promise.resolve();
    return batch;
  }

  /** Returns the busy clients' rate, and the median latency of the quiet client. */
  async function run(commitMs: number, forMs: number): Promise<{ rate: number; quietMs: number }> {
    const startMs = clock.monotonicMs();
    const latencies: number[] = [];
    let applied = 0;
    while (clock.monotonicMs() < startMs + forMs) {
      if (quietOn !== undefined && clock.monotonicMs() >= nextQuietMs) {
        nextQuietMs = clock.monotonicMs() + QUIET_PAUSE_MS;
        send(quietOn, quiet);
      }
      for (const write of await commit(commitMs)) {
        if (write.flow === quiet) latencies.push(clock.monotonicMs() - write.sentMs);
        else {
          applied += write.weight;
          send(write.member, write.flow);
        }
      }
    }
    return { rate: applied / (clock.monotonicMs() - startMs), quietMs: latencies.sort((a, b) => a - b)[latencies.length >> 1] ?? 0 };
  }

  /** Runs a lasting load, during which the commit time takes each of the values. */
  return async function* phases(commitTimes: readonly number[]) {
    for (let n = 0; n < 60; n++) {
      send(n % 3, quiet);
      await commit(commitTimes[0] as number);
    }
    clock.advance(2 * QUIET_MS);
    for (const [n, member] of busyOn.entries()) {
      const flow = new Flow(`busy ${n}`);
      for (let sent = 0; sent < 10_000; sent += weight) send(member, flow);
    }
    // Long enough for a probe, also if the last estimate is that of the phase before.
    const probeMs = (commitMs = 0): number => Math.max(1024, 164 * commitMs);
    for (const [n, commitMs] of commitTimes.entries()) {
      await run(commitMs, probeMs(commitTimes[n - 1]) + 40 * commitMs + 500);
      yield { commitMs, ...(await run(commitMs, probeMs(commitMs))) };
    }
  };
}

const measure = (load: Load, commitTimes: readonly number[]) => Array.fromAsync(cluster(load)(commitTimes));

describe.for([
  { name: "a slow CPU", writesPerMs: 10 },
  { name: "a fast CPU", writesPerMs: 60 },
  { name: "the quiet client on another member", writesPerMs: 30, quietOn: 1 },
  { name: "busy clients on all members", writesPerMs: 30, busyOn: [0, 1, 2] },
  { name: "large writes", writesPerMs: 50, weight: 400 },
])("with $name", (load) => {
  test.for([15, 50])("the window follows a disk that slows down to %i ms, and recovers", async (slowMs) => {
    const beside = await measure({ quietOn: 0, ...load }, [1, slowMs, 1]);
    const kept: number[] = [];
    for (const { commitMs, rate } of beside) {
      const [alone] = await measure({ ...load, quietOn: undefined }, [commitMs]);
      kept.push(rate / (alone?.rate as number));
    }
    expect(Math.min(...kept)).toBeGreaterThanOrEqual(2 / 3);
    const oneWriteEachMs = ((load.busyOn?.length ?? 1) * (load.weight ?? WEIGHT)) / load.writesPerMs;
    for (const { commitMs, quietMs } of beside) expect(quietMs).toBeLessThan(6 * (commitMs + oneWriteEachMs));
  });
});

test.for([1, 15, 50])("equal clients together have the rate of one that is alone, with commits of %i ms", async (commitMs) => {
  const [alone] = await measure({ writesPerMs: 30 }, [commitMs]);
  // The first client fills the window, so the others look quiet at the start.
  const [, equals] = await measure({ writesPerMs: 30, busyOn: [0, 0, 0] }, [commitMs, commitMs]);
  expect(alone?.rate).toBeGreaterThan(0.75 * 30);
  expect(equals?.rate).toBeGreaterThan(0.99 * (alone?.rate as number));
});
