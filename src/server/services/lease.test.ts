import { expect, it } from "vitest";
import { rpcError } from "../../api/rpc-errors.ts";
import { Permissions, pointInterval } from "../../auth/index.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import type { LeaseId } from "../../base/ids.ts";
import { seededRandom } from "../../base/random.ts";
import { Lessor } from "../../lease/index.ts";
import type { ServiceCore } from "./core.ts";
import { createLeaseService } from "./lease.ts";
import { listableLeases } from "./lease-permissions.ts";

const SLICER = { due: false } as Slicer;

/** The caller has no permissions. The member learns of a lease with one key when it catches up. */
function laggingMember() {
  const keys: string[] = [];
  const access = { enabled: true, revision: 1, requireUser: async () => undefined, leasePermissions: () => Permissions.of([], []) };
  const lessor = { exists: () => keys.length > 0, approvalsOf: () => undefined, keyCountOf: () => keys.length, attachedKeys: () => keys };
  const core = {
    config: { electionMs: 1000, heartbeatMs: 100 },
    requireServing: () => undefined,
    access,
    state: { lessor, store: { revision: 1 } },
    caughtUp: async () => keys.push("key"),
    deadline: () => ({ done: () => undefined }),
    linearizable: () => undefined,
    scheduler: { slicer: () => SLICER },
    memberId: 1n,
    leader: 1n,
    leases: { renew: async () => 60 },
    header: () => undefined,
  } as unknown as ServiceCore;
  return { core, access };
}

it("a member that has not applied a lease's grant catches up before it checks a keep-alive", async () => {
  const renewed = createLeaseService(laggingMember().core, seededRandom(1)).leaseKeepAlive({ id: 7n }, {});
  await expect(renewed).rejects.toMatchObject({ reason: "permission-denied" });
});

it("a leader retries a keep-alive that a leader change has interrupted", async () => {
  const failures = [rpcError("not-leader")];
  const { signal } = new AbortController();
  const core = {
    ...laggingMember().core,
    access: { enabled: false },
    tenure: signal,
    deadline: () => ({ signal, done: () => undefined }),
    leases: { renew: async () => (failures.length > 0 ? Promise.reject(failures.pop()) : 60) },
  } as unknown as ServiceCore;
  expect(await createLeaseService(core, seededRandom(1)).leaseKeepAlive({ id: 7n }, {})).toMatchObject({ ttl: 60 });
});

it("C7: a list of leases is rejected if permissions change while it is checked", async () => {
  const { core, access } = laggingMember();
  const check = () => listableLeases(core, undefined, [7n as LeaseId], SLICER);
  await check();
  const checking = check();
  access.revision += 1;
  await expect(checking).rejects.toMatchObject({ reason: "auth-old-revision" });
});

it("a user grants a missing lease only if it may delete the keys that name it", async () => {
  const [own, foreign] = ["own", "foreign"] as [KeyString, KeyString];
  const lessor = new Lessor({ minTtlSeconds: 1 });
  lessor.restore(
    [],
    new Map([
      [own, 1n as LeaseId],
      [foreign, 2n as LeaseId],
    ]),
  );
  const core = {
    ...laggingMember().core,
    access: { requireUser: async () => ({}), leasePermissions: () => Permissions.of([], [pointInterval(own)]) },
    state: { lessor },
    space: { checkWrite: () => undefined },
    propose: async () => ({ response: { id: 1n, ttl: 60 } }),
  } as unknown as ServiceCore;
  const { leaseGrant } = createLeaseService(core, seededRandom(1));
  await expect(leaseGrant({ id: 1n, ttl: 60 }, {})).resolves.toMatchObject({ id: 1n });
  await expect(leaseGrant({ id: 2n, ttl: 60 }, {})).rejects.toMatchObject({ reason: "permission-denied" });
});

it.for(["leaseTimeToLive", "leaseGrant"] as const)("%s uses a permission that this member has not applied yet", async (method) => {
  const key = "key" as KeyString;
  const keys = { attachedKeys: () => [key], orphanedKeys: () => [key] };
  const { core: lagging, access } = laggingMember();
  const core = {
    ...lagging,
    access: Object.assign(access, { requireUser: async () => ({}) }),
    state: { ...lagging.state, lessor: { ...keys, keyCountOf: () => 1, grantedTtl: () => undefined } },
    linearizable: () => {
      access.revision += 1;
      access.leasePermissions = () => Permissions.of([], [pointInterval(key)]);
    },
    space: { checkWrite: () => undefined },
    propose: async () => ({ response: { id: 7n, ttl: 60 } }),
    leases: { awaitCurrent: () => undefined, revokeIfOverdue: () => undefined },
  } as unknown as ServiceCore;
  await expect(createLeaseService(core, seededRandom(1))[method]({ id: 7n, ttl: 60, keys: false }, {})).resolves.toMatchObject({ id: 7n });
});
