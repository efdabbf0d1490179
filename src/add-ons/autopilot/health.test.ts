import { expect, it } from "vitest";
import type { MemberId } from "../../base/ids.ts";
import type { PeerStatus } from "../../raft/index.ts";
import { HealthTracker } from "./health.ts";
import type { ProbeResult } from "./probe.ts";

const [B, C] = [2n as MemberId, 3n as MemberId];
const REPORT = { autopilot: true, priority: 0, appliedIndex: 10, slowDisk: false, canServe: true };

type Peer = Partial<PeerStatus> & { readonly result: ProbeResult | undefined };
const FINE: Peer = { result: REPORT };
const SILENT: Peer = { result: undefined };

/** Runs rounds of 1 ms with the followers B and C. The leader's log ends at 10. */
function run(...phases: readonly (readonly [rounds: number, b: Peer, c: Peer])[]): HealthTracker {
  const tracker = new HealthTracker(1, 10);
  const status = (id: MemberId, peer: Peer): PeerStatus => ({
    id,
    match: 10,
    next: 11,
    state: "replicate",
    learner: false,
    recentActive: true,
    ...peer,
  });
  for (const [rounds, b, c] of [[1, phases[0]?.[1] ?? FINE, phases[0]?.[2] ?? FINE] as const, ...phases]) {
    for (let round = 0; round < rounds; round++) {
      if (b.result !== undefined) tracker.onProbed(B, b.result);
      if (c.result !== undefined) tracker.onProbed(C, c.result);
      tracker.endRound([status(B, b), status(C, c)], 10);
    }
  }
  return tracker;
}

it.each<[string, Peer, object]>([
  ["responds and has the log", FINE, { deadMs: 0, workingMs: 5, readyMs: 5 }],
  ["runs etcd", { result: "no-report" }, { deadMs: 0, workingMs: 5, readyMs: 0, priority: undefined }],
  ["applies slowly", { result: { ...REPORT, appliedIndex: 9 } }, { workingMs: 5, readyMs: 0 }],
  ["is silent", SILENT, { deadMs: 5, workingMs: 0 }],
  ["responds but stores nothing", { ...FINE, match: 9 }, { deadMs: 5 }],
  ["heals", { result: "healing", match: 0 }, { deadMs: 0, workingMs: 0 }],
  ["receives a snapshot", { ...FINE, match: 0, state: "snapshot" }, { deadMs: 0, workingMs: 0 }],
  ["receives a snapshot on a hung disk", { result: { ...REPORT, slowDisk: true }, match: 0, state: "snapshot" }, { deadMs: 5 }],
])("a member that %s", (_, peer, health) => {
  expect(run([5, FINE, peer]).of(C)).toMatchObject(health);
});

it("one working round restarts the count", () => {
  expect(run([5, FINE, SILENT], [1, FINE, FINE], [2, FINE, SILENT]).of(C).deadMs).toBe(2);
});

it("a dead member is back once it has caught up, before it responds to a probe", () => {
  expect(run([5, FINE, SILENT]).isBack(C, 11)).toBe(true);
});

it("a dead member is not back while it stores nothing new, or still lags", () => {
  expect(run([5, FINE, SILENT]).isBack(C, 10)).toBe(false);
  expect(run([5, FINE, { ...SILENT, match: 5 }]).isBack(C, 6)).toBe(false);
});

it("time without a quorum does not count", () => {
  expect(run([2, FINE, SILENT], [50, SILENT, SILENT], [1, FINE, SILENT]).of(C).deadMs).toBe(3);
});
