import { expect, test } from "vitest";
import type { MemberRecord } from "../../api/member-change.ts";
import type { ClusterId, MemberId } from "../../base/ids.ts";
import { systemClock } from "../../base/system/clock.ts";
import { matchMembers } from "./initial-cluster.ts";

const membersAt = (hosts: readonly string[]): MemberRecord[] =>
  hosts.map((name, at) => ({ id: BigInt(at + 1) as MemberId, name, peerUrls: [`http://${name}:2380`], clientUrls: [], isLearner: false }));

test("a joining member matches host names with addresses, and resolves only those that differ", async () => {
  const resolved = new Set<string>();
  const resolveHost = async (host: string): Promise<string[]> => {
    resolved.add(host);
    return ["10.0.0.1"];
  };
  const match = async (configured: readonly string[], listed: readonly string[]): Promise<string[]> => {
    const remote = { clusterId: 1n as ClusterId, members: membersAt(listed), appliedIndex: 9 };
    return (await matchMembers(membersAt(configured), remote, { clock: systemClock(), resolveHost })).map(({ name }) => name);
  };
  expect(await match(["down", "one"], ["10.0.0.1", "down"])).toEqual(["one", "down"]);
  expect(await match(["10.0.0.1"], ["one"])).toEqual(["10.0.0.1"]);
  await expect(match(["one"], ["10.0.0.2"])).rejects.toThrow("no match found");
  await expect(match(["10.0.0.1", "10.0.0.2"], ["10.0.0.1", "one"])).rejects.toThrow("no match found");
  expect([...resolved]).toEqual(["one"]);
});
