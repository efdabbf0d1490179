import { expect, test } from "vitest";
import { SERVER_VERSION } from "../../api/versions.ts";
import { findingLines, judge, type SeenCluster, type SeenMember } from "./migration-findings.ts";

const STATUS = { version: "3.5.21", isLeader: false, databaseBytesInUse: 100_000_000, downgradeEnabled: false };

function member(name: string, status: Partial<typeof STATUS> | "silent" = {}, more: Partial<SeenMember> = {}): SeenMember {
  return {
    name,
    id: "a1",
    isLearner: false,
    clientUrls: [`http://${name}`],
    status: status === "silent" ? undefined : { ...STATUS, ...status },
    ...more,
  };
}

function inTheWay(cluster: Partial<SeenCluster>): readonly string[] {
  return judge({ members: [member("n1")], alarms: [], ...cluster }).flatMap(({ kind, text }) => (kind === "stop" ? [text] : []));
}

test("names the steps, the leader last", () => {
  const text = findingLines(judge({ members: [member("n1", { isLeader: true }), member("n2"), member("n3")], alarms: ["NOSPACE"] }));
  expect(text).toMatch(
    /^note: alarms are raised, and stay so: NOSPACE\nnote: this check cannot see .*--data-dir.*\nthe endpoints show no problem/,
  );
  expect(text).toMatch(/1\. n2: stop etcd, .*278 MB.*\n2\. n3: .*\n3\. n1: .*\n4\. after each: compare the hashes/);
});

test("leaves a learner out of the comparison of hashes", () => {
  const members = [member("n1"), member("n2", {}, { isLearner: true }), member("n3")];
  expect(findingLines(judge({ members, alarms: [] }))).toContain("hashkv --endpoints http://n1,http://n3 --rev");
});

test("reports the obstacles to a migration instead of its steps", () => {
  expect(inTheWay({})).toEqual([]);
  expect(inTheWay({ members: [member("n1", { version: "3.4.30" })] })[0]).toContain("bring the cluster to etcd 3.5 first");
  expect(inTheWay({ members: [member("n1", { version: "3.8.0" })] })[0]).toContain("use a newer holdfast");
  expect(inTheWay({ members: [member("n1"), member("n2", "silent")] })[0]).toContain("member n2 does not respond");
  expect(inTheWay({ members: [member("", "silent")] })[0]).toContain("member a1 was added and has never started");
  expect(inTheWay({ members: [member("n1"), member("n2", { version: "3.6.1" })] })[0]).toContain("finish that upgrade first");
  expect(inTheWay({ members: [member("n1", { downgradeEnabled: true })] })[0]).toContain("a downgrade is under way");
  expect(inTheWay({ alarms: ["CORRUPT"] })[0]).toContain("the alarm CORRUPT is raised");
  expect(findingLines(judge({ members: [member("n1", "silent")], alarms: [] }))).toMatch(/^in the way: [^\n]*\n$/);
});

test.each([SERVER_VERSION, "3.7.1"])("a replaced member that reports %s is no unfinished upgrade", (version) => {
  const text = findingLines(judge({ members: [member("n1", { version }), member("n2")], alarms: [] }));
  expect(text).toMatch(/^note: .*as holdfast does: n1\. Skip them/);
  expect(text).toContain("the endpoints show no problem");
});
