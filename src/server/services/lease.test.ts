import { expect, it } from "vitest";
import { rpcError } from "../../api/rpc-errors.ts";
import { Permissions } from "../../auth/index.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import type { LeaseId } from "../../base/ids.ts";
import { seededRandom } from "../../base/random.ts";
import type { ServiceCore } from "./core.ts";
import { createLeaseService, requireAllLeases } from "./lease.ts";

const SLICER = { due: false } as Slicer;

/** The caller has no permissions. The member learns of a lease with one key when it catches up. */
function laggingMember() {
  const keys: string[] = [];
  const access = { enabled: true, revision: 1, requireUser: async () => undefined, leasePermissions: () => Permissions.of([], []) };
  const lessor = { exists: () => keys.length > 0, approvalsOf: () => undefined, keyCountOf: () => keys.length, attachedKeys: () => keys };
  const core = {
    config: { electionMs: 1000, heartbeatMs: 100 },
    admit: () => undefined,
    access,
    state: { lessor, store: { revision: 1 } },
    caughtUp: async () => keys.push("key"),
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
  const check = () => requireAllLeases(core, undefined, [7n as LeaseId], SLICER);
  await check();
  const checking = check();
  access.revision += 1;
  await expect(checking).rejects.toMatchObject({ reason: "auth-old-revision" });
});
