import { describe, expect, it } from "vitest";
import type { BackupState, ClusterReport, MemberReport, MemberStatus, Vitals } from "../../api/diagnostics.contract.ts";
import { diagnose } from "./diagnose.ts";
import { restricted } from "./reports.ts";
import { splitBrain } from "./split.ts";

const DAY_MS = 24 * 3600_000;
const NOW = 1000 * DAY_MS;

type Change = Omit<Partial<MemberReport>, "status"> & { readonly status?: Partial<MemberStatus> };

/** A healthy member, except for `change`. Member 1 leads. */
function member(id: number, { status, vitals, ...change }: Change = {}): MemberReport {
  const base = { id: String(id), name: `n${id}`, peerUrls: [], clientUrls: [], isLearner: false, isThis: id === 1, isUp: true };
  if (change.isUp === false) return { ...base, ...change };
  return {
    ...{ ...base, runs: "holdfast", version: "3.7.1" },
    status: {
      ...{ version: "3.7.1", leader: "1", term: "2", raftIndex: "9000", appliedIndex: "9000", roundTripMs: 1, errors: [] },
      ...{ storeBytes: 1e6, storeBytesInUse: 1e6, quotaBytes: 1e9, ...status },
    },
    vitals: {
      isComplete: true,
      release: "1.0.0",
      instance: `process ${id}`,
      autoCompaction: { mode: "off" },
      growth: { bytesPerSecond: 0, overSeconds: 3600 },
      ...vitals,
    },
    ...change,
  };
}

function cluster(changes: readonly Change[], more: Partial<ClusterReport> = {}): ClusterReport {
  return { clusterId: "7", now: NOW, alarms: [], members: changes.map((change, at) => member(at + 1, change)), ...more };
}

const found = (report: ClusterReport): string[] => diagnose(report).findings.map(({ severity, check }) => `${severity} ${check}`);
const DOWN = { isUp: false };
const AUTOPILOT = { vitals: { autopilot: { actions: [] } } };
const ETCD = { runs: "etcd", version: "3.6.5", vitals: { isComplete: undefined, release: undefined } } as const;
const BACKUP: BackupState = { url: "s3://secret/place", uploading: true, lagMs: 0, archivedRevision: 9, failing: false };

it("names the members that do not enforce limits, if there is a limit", () => {
  const members = [{}, {}, ETCD] as const;
  const limits = [{ prefix: "a/", keys: 1, currentBytes: 50, historyBytes: 0, limitKeys: 10 }];
  const named = (report: ClusterReport): readonly string[] | undefined =>
    diagnose(report).findings.find(({ check }) => check === "limits-not-enforced")?.members;
  expect([named(cluster(members, { limits })), named(cluster(members))]).toEqual([["n3"], undefined]);
});

it("names the remaining steps of a migration from etcd", () => {
  const migration = { version: "3.7.0", formatLevel: 2 };
  const upgraded = { vitals: { formatLevel: 2 } };
  const advice = (...changes: Change[]): string | undefined =>
    diagnose(cluster(changes, { migration })).findings.find(({ check }) => check === "migration-unfinished")?.advice;
  expect(advice(upgraded, { vitals: { formatLevel: 1 } }, ETCD)).toMatch(/^Replace etcd on n3\. Upgrade holdfast on n2\. When/);
  expect(advice(upgraded, upgraded, DOWN)).toMatch(/^When .*: holdfastctl downgrade enable 3\.7$/);
});

describe("failure tolerance", () => {
  it.each<[string, Change[], number, string]>([
    ["one member", [{}], 0, "healthy"],
    ["three", [{}, {}, {}], 1, "healthy"],
    ["four", [{}, {}, {}, {}], 1, "healthy"],
    ["five with one down", [{}, {}, {}, {}, DOWN], 1, "warning"],
    ["three and a learner, with a voter down", [{}, {}, DOWN, { isLearner: true }], 0, "warning"],
    ["three and a learner that is down", [{}, {}, {}, { ...DOWN, isLearner: true }], 1, "warning"],
    ["three with one cut off from the leader", [{}, {}, { status: { leader: undefined } }], 0, "warning"],
    ["three with a hung disk", [{}, {}, { status: { errors: ["slow disk: an fsync is pending"] } }], 0, "warning"],
    ["three with a crash loop", [{}, {}, { vitals: { crashes: 3 } }], 0, "warning"],
    ["three with two down", [{}, DOWN, DOWN], 0, "critical"],
    ["four with two down", [{}, {}, DOWN, DOWN], 0, "critical"],
  ])("is computed for %s", (_, changes, failureTolerance, health) => {
    expect(diagnose(cluster(changes))).toMatchObject({ failureTolerance, health });
  });

  it("trusts a linearizable read more than unreachable client URLs", () => {
    expect(found(cluster([{}, DOWN, DOWN], { read: {} }))).toEqual(["warning member-down", "warning member-down"]);
    expect(found(cluster([{}, {}, {}], { read: { error: "timed out" } }))).toEqual(["critical linearizable-read"]);
  });

  it("reports a cluster that has shrunk to one voter, but not one that always had one", () => {
    const shrunk = { status: { errors: ["holdfast: the cluster has shrunk to one voter, and tolerates no failure"] } };
    expect(found(cluster([shrunk, { ...DOWN, isLearner: true }]))).toEqual(["warning single-voter", "warning member-down"]);
    expect(found(cluster([shrunk]))).toEqual(["note single-voter"]);
    expect(found(cluster([{}]))).toEqual([]);
  });

  it("takes the leader of the newest term", () => {
    const later = { status: { leader: "2", term: "10" } };
    expect(diagnose(cluster([{}, later, later])).members.map(({ isLeader }) => isLeader)).toEqual([false, true, false]);
  });
});

describe("one member of three", () => {
  const certificate = (from: number, until: number): Vitals => ({
    certificates: [{ flag: "--peer-cert-file", from: NOW + from * DAY_MS, until: NOW + until * DAY_MS }],
  });
  const growing = (days: number, overSeconds = 3600): Vitals => ({ growth: { bytesPerSecond: 1e9 / (days * 86_400), overSeconds } });

  it.each<[Change, string | undefined, string?]>([
    [{ status: { appliedIndex: "4000" } }, undefined],
    [{ status: { appliedIndex: "3999" } }, "warning lag", "n3 is 5,001 entries behind"],
    [{ ...DOWN, lastSeen: NOW - 16_000 }, "warning member-down", "last seen 16 s ago"],
    [{ ...DOWN, name: "" }, "warning member-not-started", "Member 3 was added"],
    [{ vitals: { connected: ["1"] } }, "warning partition", "n3 cannot reach n2."],
    [{ vitals: { leaderChanges: 3 } }, undefined],
    [{ vitals: { leaderChanges: 4 } }, "warning leader-changes"],
    [{ status: { storeBytes: 7.9e8, storeBytesInUse: 7.9e8 } }, undefined],
    [{ status: { storeBytes: 8e8, storeBytesInUse: 8e8 } }, "warning quota", "80 % of its quota on n3 (800 MB of 1.0 GB)"],
    [{ status: { storeBytes: 5e8 } }, "note fragmentation"],
    [{ vitals: { compactionDelay: { seconds: 45, heldBytes: 14e7 } } }, "warning compaction-delayed", "holds 140 MB"],
    [{ vitals: { store: { format: 2, brotliBytes: 6e7 } } }, undefined],
    [{ vitals: { store: { format: 3, brotliBytes: 6e6 } } }, "note store-conversion", "6"],
    [{ vitals: { store: { format: 3, brotliBytes: 6e6, awaitedFreeBytes: 14e7 } } }, "note store-conversion", "until 140 MB of disk space"],
    [{ vitals: growing(8) }, undefined],
    [{ vitals: growing(6) }, "warning quota-forecast", "in about 5 d 23 h"],
    [{ vitals: growing(6, 120) }, "note quota-forecast"],
    [{ vitals: { ...growing(6), autoCompaction: { mode: "periodic", seconds: 7200 } } }, "note quota-forecast"],
    [{ vitals: { fsync: { p99Seconds: 0.256, over: "minute", isSlow: true } } }, "warning fsync-latency", "256 ms in the last minute"],
    [{ vitals: { memory: { usedBytes: 9e8, limitBytes: 1e9, level: "high" } } }, "warning memory", "90 %"],
    [{ vitals: { crashes: 2 } }, undefined],
    [{ vitals: { crashes: 3 } }, "warning crash-loop", "3 times"],
    [{ vitals: { freeBytes: { data: 128e6, wal: 128e6 } } }, undefined],
    [{ vitals: { freeBytes: { data: 5e5, wal: 5e5 } } }, "warning disk-space", "for its data directory"],
    [{ vitals: { freeBytes: { data: 1e9, wal: 5e5 } } }, "warning disk-space", "for its WAL"],
    [{ vitals: { freeBytes: { data: 3e8 } }, status: { storeBytes: 4e8, storeBytesInUse: 4e8 } }, "warning disk-space", "300 MB"],
    [{ vitals: { oversizedResponse: { count: 2, error: "larger than max" } } }, "warning response-size"],
    [{ vitals: { eventLoopBusy: 0.95 } }, "warning event-loop"],
    [{ vitals: { openFiles: { used: 900, limit: 1024 } } }, "warning open-files"],
    [{ vitals: certificate(-330, 35) }, undefined],
    [{ vitals: certificate(-340, 25) }, "warning certificate", "n3 (--peer-cert-file) expires in 25 d."],
    // Issued for a day, and not yet due for renewal.
    [{ vitals: certificate(-0.7, 0.3) }, undefined],
    [{ vitals: certificate(-0.875, 0.125) }, "warning certificate", "expires in 3 h."],
    [{ vitals: certificate(-365, -1) }, "critical certificate", "has expired."],
    [{ vitals: { release: "1.1.0" } }, "note version-skew", "holdfast 1.0.0 on n1 and n2; holdfast 1.1.0 on n3"],
    [ETCD, "note version-skew", "etcd 3.6.5 on n3"],
    [{ vitals: { clockOffsetMs: -30_000 } }, "note clock-skew", "30 s behind that of n1"],
    [AUTOPILOT, "note autopilot-partial", "off on n1 and n2"],
  ])("%j: %s", (change, expected, words = "") => {
    const report = cluster([{}, {}, change]);
    expect(found(report)).toEqual(expected === undefined ? [] : [expected]);
    expect(diagnose(report).findings[0]?.summary ?? "").toContain(words);
  });
});

it("reports a member that is older than the previous release", () => {
  expect(found(cluster([{}, {}, { vitals: { release: "0.9.0" } }]))).toEqual(["warning old-release", "note version-skew"]);
  expect(found(cluster([{}, {}, { vitals: { release: "0.10.0" } }]))).toEqual(["note version-skew"]);
});

it("names the absent voters of replicas, with and without a quorum", () => {
  const replica = { vitals: { isReplica: true } };
  expect(diagnose(cluster([replica, replica, DOWN])).findings[0]?.advice).toMatch(/scaled away.*member remove 3$/);
  expect(diagnose(cluster([replica, DOWN, DOWN])).findings[0]?.summary).toContain("Absent: n2 and n3.");
});

it("advises defragmentation only for the members that need it", () => {
  const advice = (...changes: Change[]): string | undefined =>
    diagnose(cluster(changes, { alarms: [{ member: "1", alarm: "NOSPACE" }] })).findings[0]?.advice;
  const full = { status: { storeBytes: 1e9, storeBytesInUse: 1e9 } };
  expect(advice({}, ETCD, {})).toBe("The store has free space. Run: holdfastctl alarm disarm");
  expect(advice(full, {}, {})).toMatch(/^Delete(?!.*defrag).*alarm disarm$/);
  expect(advice(full, ETCD, {})).toContain("defrag on n2,");
  expect(advice({ ...AUTOPILOT, ...full })).toContain("Autopilot then compacts and clears the alarm.");
});

it("treats a learner with autopilot as a standby", () => {
  const withStandby = (third: Change): ClusterReport => cluster([AUTOPILOT, AUTOPILOT, third, { ...AUTOPILOT, isLearner: true }]);
  expect(found(withStandby(AUTOPILOT))).toEqual([]);
  expect(diagnose(withStandby(DOWN)).findings[0]?.advice).toContain("replaces it with the standby n4");
  expect(found(cluster([{}, {}, {}, { isLearner: true }]))).toEqual(["note learner"]);
});

it("does not advise promoting a replica without a vote", () => {
  const replica = { isLearner: true, vitals: { isReplica: true } };
  expect(found(cluster([{}, {}, {}, replica]))).toEqual([]);
  expect(diagnose(cluster([{}, {}, DOWN, replica])).findings[0]?.advice).toContain("gives its vote to a replica such as n4");
});

it.each<[string, Change[], Change[], boolean]>([
  ["one member at two endpoints", [{}], [{}], false],
  ["two members during an election", [{}, {}], [{ isThis: false }, { isThis: true, status: { leader: "2" } }], false],
  ["a member that does not know a new one yet", [{}], [{ isThis: false }, { isThis: true }], false],
  ["two copies of a member", [{}], [{ vitals: { instance: "another" } }], true],
  ["two copies of an etcd member", [ETCD], [{ ...ETCD, clientUrls: ["http://another"] }], true],
  ["a forced cluster beside the old one", [{}], [{ isThis: false }, { isThis: true, status: { leader: "2" } }, {}], true],
])("decides whether the cluster is split: %s", (_, first, second, isSplit) => {
  expect(splitBrain(new Map(Object.entries({ a: cluster(first), b: cluster(second) })))).toHaveLength(Number(isSplit));
});

it("shows only root the prefix for which autopilot has compacted", () => {
  const actions = [{ atMs: NOW, kind: "compact", summary: "compacted", reason: 'history filled the limit of the prefix "secret/"' }];
  const { autopilot } = diagnose(restricted(cluster([{ vitals: { autopilot: { actions } } }, {}, {}])));
  expect(autopilot?.actions).toMatchObject([{ summary: "compacted", reason: "only root can see the reason" }]);
});

it("reports the worst lag and the current error of the backup", () => {
  const withBackup = (...states: Partial<BackupState>[]): ClusterReport =>
    cluster(states.map((state, at) => ({ vitals: { backup: { ...BACKUP, uploading: at === 0, ...state } } })));
  const lastError = { message: "s3://secret/place: access denied", atMs: NOW - 5000 };
  expect(found(withBackup({ lastError }, {}, {}))).toEqual([]);
  expect(found(withBackup({}, {}, { lagMs: 61_000 }))).toEqual(["warning backup-lag"]);
  const failing = withBackup({ lastError: { message: "recovered", atMs: NOW } }, { failing: true, lastError }, {});
  expect(diagnose(failing).findings).toMatchObject([{ check: "backup-failing", summary: expect.stringContaining("access denied") }]);
  expect(found(restricted(failing))).toEqual(["warning backup-failing"]);
  expect(JSON.stringify(restricted(failing))).not.toContain("secret");
});

it("says what it could not check", () => {
  expect(diagnose(cluster([{}, {}, {}])).notChecked).toEqual([]);
  expect(diagnose(cluster([{}, ETCD, ETCD])).notChecked).toEqual([expect.stringMatching(/^On n2 and n3: .* etcd does not report them\.$/)]);
});
