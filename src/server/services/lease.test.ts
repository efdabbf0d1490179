import { expect, test } from "vitest";
import * as api from "../../api/index.ts";
import type { LeaseId, MemberId } from "../../base/ids.ts";
import { createLeaseService, type LeaseCore, renewAtOnce } from "./lease.ts";
import { decodePassedRenewal, encodePassedRenewal } from "./passed-renewal.ts";

const [SELF, OLD, NEXT] = [1n, 2n, 3n] as MemberId[] as [MemberId, MemberId, MemberId];
const ID = 7n as LeaseId;
const asked = api.LeaseKeepAliveRequest.create({ id: ID });

function answer(ttl: number): Uint8Array {
  return api.LeaseKeepAliveResponse.encode(api.LeaseKeepAliveResponse.create({ id: ID, ttl }));
}

/** What a follower uses when nobody has users. */
function follower(parts: Partial<LeaseCore>): LeaseCore {
  return {
    memberId: SELF,
    leader: OLD,
    raftTerm: 5,
    admit: () => undefined,
    access: { enabled: false },
    state: { store: { revision: 1 }, appliedIndex: 9 },
    commitIndex: 9,
    header: () => undefined,
    deadline: () => ({ signal: new AbortController().signal, done: () => undefined }),
    config: { electionMs: 1000, heartbeatMs: 100 },
    ...parts,
  } as unknown as LeaseCore;
}

test("a follower passes a renewal on in the term that it is in", async () => {
  const passed: unknown[] = [];
  const core = follower({
    askPeer: async (to, kind, body) => {
      passed.push(to, kind, decodePassedRenewal(body));
      return answer(60);
    },
  });
  expect((await createLeaseService(core).leaseKeepAlive(asked, {})).ttl).toBe(60);
  expect(passed).toEqual([OLD, "lease-renew", { id: ID, term: 5 }]);
});

test("what a leader grants that was suspended meanwhile is not believed by one that follows another (BL1)", async () => {
  const core: { leader: MemberId; raftTerm: number } & LeaseCore = follower({
    askPeer: async (to) => {
      if (to === NEXT) return answer(0);
      core.raftTerm = 6;
      core.leader = NEXT;
      return answer(60);
    },
  });
  expect((await createLeaseService(core).leaseKeepAlive(asked, {})).ttl).toBe(0);
});

test("the leader renews at once for a follower that confirms it, and for nobody else", () => {
  const renewed: bigint[] = [];
  const core = follower({
    isConfirmedBy: (peer, term) => peer === NEXT && term === 5,
    leases: {
      renewNow: (id: LeaseId) => {
        renewed.push(id);
        return id === ID ? 60 : undefined;
      },
    } as unknown as LeaseCore["leases"],
  });
  const passed = encodePassedRenewal({ id: ID, term: 5 });
  expect(renewAtOnce(core, NEXT, passed)).toEqual(answer(60));
  expect(renewAtOnce(core, OLD, passed)).toBeUndefined();
  expect(renewAtOnce(core, NEXT, encodePassedRenewal({ id: ID, term: 4 }))).toBeUndefined();
  // As members of earlier releases, and etcd's, pass it on.
  expect(renewAtOnce(core, NEXT, api.LeaseKeepAliveRequest.encode(asked))).toBeUndefined();
  expect(renewed).toEqual([ID]);
  expect(renewAtOnce({ ...core, commitIndex: 10 }, NEXT, passed)).toBeUndefined();
  expect(renewed).toEqual([ID]);
  // There is more to it than to move its end.
  expect(renewAtOnce(core, NEXT, encodePassedRenewal({ id: 8n as LeaseId, term: 5 }))).toBeUndefined();
});

test("leaders that do not know the term read the client's request", () => {
  expect(api.LeaseKeepAliveRequest.decode(encodePassedRenewal({ id: ID, term: 2 ** 40 }))).toEqual(asked);
});
