import { expect, test } from "vitest";
import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import type { MemberId } from "../../base/ids.ts";
import { PeerUnavailableError } from "../../net/peer/index.ts";
import { createClusterService, MEMBER_PROMOTE } from "./cluster.ts";
import type { ServiceCore } from "./core.ts";

const LEADER = 2n as MemberId;
const LEARNER = 3n as MemberId;

/** A follower whose leader answers with these errors, one after the other. */
function followerOf(answers: Error[]): ServiceCore {
  return {
    memberId: 1n,
    leader: LEADER,
    tenure: new AbortController().signal,
    clock: {
      monotonicMs: () => 0,
      wallMs: () => 0,
      timer: (_ms: number, fn: () => void) => {
        const pending = setImmediate(fn);
        return { cancel: () => clearImmediate(pending) };
      },
    },
    requireServing: () => undefined,
    access: { requireRoot: async () => undefined, requireUser: async () => undefined },
    deadline: () => ({ signal: new AbortController().signal, done: () => undefined }),
    linearizable: () => undefined,
    header: () => api.ResponseHeader.create({}),
    state: { membership: { list: () => [{ id: LEARNER, name: "c", peerUrls: [], clientUrls: [], isLearner: false }] } },
    requestPeer: () => Promise.reject(answers.shift()),
  } as unknown as ServiceCore;
}

test("a promotion whose response was lost is not rejected because it has been done", async () => {
  const request = api.MemberPromoteRequest.create({ id: LEARNER });
  const lost = new PeerUnavailableError(LEADER, "the connection broke");
  const promoted = await createClusterService(followerOf([lost, rpcError("member-not-learner")])).memberPromote(request, {});
  expect(promoted.members.map((member) => member.id)).toEqual([LEARNER]);
  // Nothing had been asked for before.
  for (const earlier of [[], [rpcError("not-leader")]]) {
    const refused = createClusterService(followerOf([...earlier, rpcError("member-not-learner")])).memberPromote(request, {});
    await expect(refused).rejects.toMatchObject({ reason: "member-not-learner" });
  }
});

test("a promotion waits until the promoted member has applied it", async () => {
  const isLearner = [true, true, false];
  const member = { id: LEARNER, name: "c", peerUrls: [], clientUrls: [], isLearner: false };
  const leader = {
    ...followerOf([]),
    // The deadline never ends, and each pause ends immediately.
    clock: {
      monotonicMs: () => 0,
      timer(ms: number, fn: () => void) {
        if (ms < 1000) setImmediate(fn);
        return { cancel: () => undefined };
      },
    },
    isLeader: true,
    config: {},
    state: { membership: { get: () => member, voters: () => [] } },
    raftStatus: () => ({ progress: [] }),
    proposeMemberChange: async () => [member],
    onPromotion: () => undefined,
    requestPeer: async () => api.StatusResponse.encode(api.StatusResponse.create({ isLearner: isLearner.shift() === true })),
  } as unknown as ServiceCore;
  await MEMBER_PROMOTE.handle(leader, { id: LEARNER }, { signal: new AbortController().signal });
  expect(isLearner).toEqual([]);
});
