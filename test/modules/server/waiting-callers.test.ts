/** Lock and Campaign calls whose credentials change while they wait. */
import { describe, expect, it, onTestFinished } from "vitest";
import * as api from "../../../src/api/index.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { startEtcd } from "../../../src/embed/start-etcd.ts";
import type { CallContext, Services } from "../../../src/server/index.ts";
import { text } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

const ROOT: CallContext = { commonName: "root" };
const KEYS = { key: text("job/"), rangeEnd: text("job0") };

interface Scene {
  readonly auth: Services["auth"];
  /** "acquired", or the waiter's error. */
  readonly outcome: Promise<string>;
  cancel(): void;
  expireToken(): Promise<void>;
  release(): Promise<unknown>;
  keyCount(): Promise<number>;
}

function permit(auth: Services["auth"], permType: api.PermissionType): Promise<unknown> {
  return auth.roleGrantPermission({ name: "jobs", perm: { permType, ...KEYS } }, ROOT);
}

/** Root holds `job`, and alice waits for it. */
async function waitingIn(call: "Lock" | "Campaign"): Promise<Scene> {
  const system = systemClock();
  let skippedMs = 0;
  const clock = { ...system, monotonicMs: (): number => system.monotonicMs() + skippedMs };
  const member = await startEtcd({ inMemory: true, listenClientUrls: [], listenPeerUrls: [], clientCertAuth: true, bcryptCost: 4, clock });
  onTestFinished(() => member.close());
  await member.ready;
  const { auth, kv, lease, lock, election } = member.services;
  for (const [user, role] of Object.entries({ root: "root", alice: "jobs" })) {
    await member.client.auth.addUser(user, "pw");
    await member.client.auth.addRole(role);
    await member.client.auth.grantRole(user, role);
  }
  await permit(auth, api.PermissionType.READWRITE);
  await member.client.auth.enable();
  const enter = async (id: bigint, context: CallContext): Promise<string> => {
    await lease.leaseGrant({ id, ttl: 3600 }, context);
    const request = { name: text("job"), lease: id, value: text("") };
    await (call === "Lock" ? lock.lock(request, context) : election.campaign(request, context));
    return "acquired";
  };
  const keyCount = async (context = ROOT): Promise<number> => (await kv.range(api.RangeRequest.create(KEYS), context)).count;
  await enter(1n, ROOT);
  const { token } = await auth.authenticate({ name: "alice", password: "pw" }, {});
  const caller = new AbortController();
  const outcome = enter(2n, { token, signal: caller.signal }).catch((error: Error) => error.message);
  await eventually("alice waits", async () => /^etcd_debugging_mvcc_watcher_total 1$/m.test(await member.metrics.text()));
  return {
    ...{ auth, outcome, keyCount },
    cancel: () => caller.abort(),
    release: () => lease.leaseRevoke({ id: 1n }, ROOT),
    async expireToken() {
      skippedMs = 600_000;
      await expect(keyCount({ token })).rejects.toThrow("invalid auth token");
    },
  };
}

describe.each(["Lock", "Campaign"] as const)("a waiting %s call", (call) => {
  it("succeeds after its token has expired", async () => {
    const { outcome, expireToken, release } = await waitingIn(call);
    await expireToken();
    await release();
    expect(await outcome).toBe("acquired");
  });

  it("leaves no key if it is canceled after its token has expired, during an auth change", async () => {
    const { auth, outcome, expireToken, cancel, keyCount } = await waitingIn(call);
    await expireToken();
    const change = auth.roleAdd({ name: "other" }, ROOT);
    cancel();
    await Promise.all([change, outcome]);
    expect(await keyCount()).toBe(1);
  });

  it.each<[string, (auth: Services["auth"]) => Promise<unknown>, string]>([
    ["loses its role", (auth) => auth.userRevokeRole({ name: "alice", role: "jobs" }, ROOT), "permission denied"],
    ["may only read", (auth) => permit(auth, api.PermissionType.READ), "permission denied"],
    ["is deleted", (auth) => auth.userDelete({ name: "alice" }, ROOT), "permission denied"],
    [
      "gets a new password",
      (auth) => auth.userChangePassword({ name: "alice", password: "new", hashedPassword: "" }, ROOT),
      "invalid auth",
    ],
  ])("fails and leaves no key if its user %s", async (_, change, error) => {
    const { auth, outcome, release, keyCount } = await waitingIn(call);
    await change(auth);
    await release();
    expect(await outcome).toContain(error);
    expect(await keyCount()).toBe(0);
  });
});
