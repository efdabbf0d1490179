/** Members back up to a directory, and the tools restore what they had. */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, vi } from "vitest";
import { FileBucket } from "../../../src/add-ons/continuous-backup/bucket/file-bucket.ts";
import { parsePath } from "../../../src/add-ons/continuous-backup/format/names.ts";
import * as api from "../../../src/api/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { someOf } from "../../support/amounts.ts";
import { put, startCluster, text } from "../../support/cluster.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING } from "../../support/oracle-etcd.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { etcdKind } from "../../support/server-process.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { contentOf, fill } from "../cli/utl/support.ts";
import { archived, backup, type KeyState, rangesOf, runPrinted, Site, stateOfMember, toRevision, utl } from "./support.ts";

async function compact(member: EtcdServer): Promise<void> {
  await member.services.kv.compact(api.CompactionRequest.create({ revision: member.server.store.revision, physical: true }), {});
}

/** Each write gets an object of its own. */
async function writeEach(member: EtcdServer, values: readonly string[]): Promise<KeyState[]> {
  const states: KeyState[] = [];
  for (const value of values) {
    await put(member, `key-${states.length % 2}`, value);
    states.push(await stateOfMember(member));
    await archived(member);
  }
  return states;
}

describe("a restore", () => {
  it("has the keys, history, leases, users and roles, but not the alarms", async () => {
    await using site = new Site();
    const member = await site.start("old");
    const { auth, maintenance } = member.services;
    await auth.roleAdd(api.AuthRoleAddRequest.create({ name: "readers" }), {});
    for (const name of ["kept", "gone"]) await auth.userAdd(api.AuthUserAddRequest.create({ name, password: "secret" }), {});
    await auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: "kept", role: "readers" }), {});
    await auth.userDelete(api.AuthUserDeleteRequest.create({ name: "gone" }), {});
    await fill(member);
    await archived(member);
    const before = (await contentOf(member)) as object;
    expect((await maintenance.alarm(api.AlarmRequest.create(), {})).alarms).toHaveLength(1);
    await member.close();

    expect(await backup("restore", site.url, "--data-dir", site.path("new"), "--replace", "--bump-revision", "0")).toMatchObject({
      status: 0,
    });
    const restored = await site.start("new");
    expect(await contentOf(restored)).toEqual({ ...before, alarms: [] });
    expect((await restored.services.auth.userList(api.AuthUserListRequest.create(), {})).users).toEqual(["kept"]);
    expect((await restored.services.auth.userGet(api.AuthUserGetRequest.create({ name: "kept" }), {})).roles).toEqual(["readers"]);
  });

  it("reaches each revision and time, across compactions, restarts and a deletion in slices", async () => {
    await using site = new Site();
    let member = await site.start("old", { maxTxnOps: 3000 });
    await archived(member);
    const states: (readonly [KeyState, string])[] = [];
    const record = async (): Promise<void> => {
      const state = await stateOfMember(member);
      await sleep(3);
      states.push([state, new Date().toISOString()]);
      await sleep(3);
    };
    const success = Array.from({ length: 2500 }, (_, i) =>
      api.RequestOp.create({ requestPut: api.PutRequest.create({ key: text(`many/${i}`) }) }),
    );
    await member.services.kv.txn(api.TxnRequest.create({ success }), {});
    await record();
    await member.client.delete("many/", { prefix: true });
    await record();
    for (const round of ["a", "b"]) {
      await put(member, "key", round);
      await compact(member);
      await record();
      await put(member, "key", round);
      await record();
      await archived(member);
      await member.close();
      member = await site.start("old");
    }
    expect(await rangesOf(site.url)).toMatchObject([{ fromRevision: 1, toRevision: 7 }]);
    for (const [state, time] of states) {
      expect(await site.restored(toRevision(state))).toEqual(state);
      expect(await site.restored(["--to-time", time])).toEqual(state);
    }
    // The deleted keys are compacted, so the file is without them.
    expect(statSync(site.path("restored.db")).size).toBeLessThan(50_000);
  });

  it("raises the revision past all that clients have seen, and starts a new timeline", async () => {
    await using site = new Site();
    const old = await site.start("old");
    const [first, second] = (await writeEach(old, ["1", "2"])) as [KeyState, KeyState];
    await old.close();
    const objects = site.objects();
    await backup("restore", site.url, "--data-dir", site.path("new"), "--replace", ...toRevision(first));
    const restored = await site.start("new");
    expect(await stateOfMember(restored)).toMatchObject({ revision: second.revision + 1e9, contents: first.contents });
    await expect(
      restored.services.kv.range(api.RangeRequest.create({ key: text("key-0"), revision: second.revision }), {}),
    ).rejects.toThrow("compacted");

    const [third] = await writeEach(restored, ["3"]);
    expect(new Set((await rangesOf(site.url)).map(({ timeline }) => timeline)).size).toBe(2);
    expect(site.objects()).toEqual(expect.arrayContaining(objects));
    expect(await site.restored()).toMatchObject({ revision: third?.revision, contents: third?.contents });
    expect(await site.restored(toRevision(second))).toEqual(second);
    const again = await backup("restore", site.url, "--data-dir", site.path("again"), ...toRevision(first), "-w", "json");
    expect(first.revision + JSON.parse(again.stdout).bumpRevision).toBe((third?.revision ?? 0) + 1e9);
  });

  it("rejects bad arguments before it writes anything", async () => {
    await using site = new Site();
    await writeEach(await site.start("old"), ["1"]);
    const output = ["--output", site.path("out.db")];
    const cases: readonly (readonly [readonly string[], string])[] = [
      [[site.url, "--data-dir", site.path("old")], "not empty"],
      [[site.url, ...output, "--to-revision", "9"], "it ends at revision 2"],
      [[site.url, ...output, "--to-time", "2001-01-01T00:00:00+01:00"], "it begins at revision 1"],
      [[site.url, ...output, "--to-time", "2027-01-31 14:05"], "neither a time with a zone"],
      [[site.url, ...output, "--to-time", "2027-02-30T14:05Z"], "neither a time with a zone"],
      [[site.url, ...output, "--timeline", "other"], "no timeline other"],
      [[site.url, ...output, "--name", "n1"], "cannot be combined"],
      [[`${site.url}-typo`, ...output], "there is no backup at"],
      [[site.bucket, ...output], "neither file:///absolute/directory nor"],
    ];
    for (const [words, message] of cases) expect((await backup("restore", ...words)).stderr).toContain(message);
    expect(readdirSync(site.directory).sort()).toEqual(["bucket", "old"]);
  });

  it("starts on etcd", async ({ skip }) => {
    const etcdutl = process.env.HOLDFAST_ORACLE_ETCDUTL;
    if (ORACLE_ETCD === undefined || etcdutl === undefined) return skip(ORACLE_MISSING);
    await using site = new Site();
    const member = await site.start("old");
    await fill(member);
    await archived(member);
    const { hash, revision, compactRevision } = await site.restored();
    expect(hash).toBe((await stateOfMember(member)).hash);
    await using cluster = new ProcessCluster({ kind: etcdKind(ORACLE_ETCD), portBase: await freePorts(2) });
    const { name, dataDir, peerUrl } = cluster.first.spec;
    const flags = [
      "--name",
      name,
      "--data-dir",
      dataDir,
      "--initial-cluster",
      cluster.initialCluster,
      "--initial-advertise-peer-urls",
      peerUrl,
    ];
    execFileSync(etcdutl, ["snapshot", "restore", site.path("restored.db"), ...flags], { stdio: "pipe" });
    await cluster.startAll();
    const response = api.parseJson(api.HashKVResponse, await cluster.call(cluster.first, "/v3/maintenance/hashkv", {}));
    expect(response).toMatchObject({ hash, hashRevision: revision, compactRevision });
    expect(JSON.parse(await cluster.call(cluster.first, "/v3/lease/leases", {})).leases).toHaveLength(2);
  });
});

describe("a damaged backup", { timeout: 600_000 }, () => {
  const DAMAGE: Readonly<Record<string, (bytes: Buffer, other: Buffer) => Buffer | undefined>> = {
    removed: () => undefined,
    emptied: () => Buffer.alloc(0),
    truncated: (bytes) => bytes.subarray(0, -33),
    "altered in its header": (bytes) => flipped(bytes, 20),
    "altered in its body": (bytes) => flipped(bytes, bytes.length - 40),
    "replaced by another object": (_, other) => other,
  };

  function flipped(bytes: Buffer, at: number): Buffer {
    const copy = Buffer.from(bytes);
    copy[at] = (copy[at] as number) ^ 1;
    return copy;
  }

  it.each([false, true])("names each damaged object, and restores only what the cluster had (encrypted: %s)", async (isEncrypted) => {
    await using site = new Site();
    const recipient = (await backup("keygen", site.path("key"))).stdout.trim();
    const key = isEncrypted ? ["--identity", site.path("key")] : [];
    const backupRecipient = isEncrypted ? [recipient] : [];
    let member = await site.start("old", { backupRecipient, backupSnapshotInterval: 1 });
    await archived(member);
    // Only a later object can show that a snapshot is missing, so none may still be uploading.
    const newestChange = parsePath(site.objects().findLast((path) => path.endsWith(".changes")) ?? "");
    await eventually("the newest point has a snapshot", () => member.server.backupStatus?.lastSnapshotMs === newestChange?.timeMs);
    const states = [await stateOfMember(member), ...(await writeEach(member, ["1"]))];
    await eventually("a second snapshot", () => site.objects().some((path) => /-r2-.*snapshot$/.test(path)));
    await member.close();
    member = await site.start("old", { backupRecipient });
    states.push(...(await writeEach(member, ["2", "3"])));
    await member.close();
    const objects = site.objects();
    const lastChange = objects.findLast((path) => path.endsWith(".changes"));
    const stateAt = ({ revision }: Pick<KeyState, "revision">): KeyState | undefined => states.find((state) => state.revision === revision);

    for (const [at, path] of objects.entries()) {
      const file = join(site.bucket, path);
      const bytes = readFileSync(file);
      for (const [name, damage] of someOf(Object.entries(DAMAGE))) {
        const damaged = damage(bytes, readFileSync(join(site.bucket, objects.at(at - 1) as string)));
        if (damaged === undefined) rmSync(file);
        else writeFileSync(file, damaged);
        // No later object names the last one.
        if (damaged !== undefined || path !== lastChange) expect((await backup("verify", site.url)).stderr, name).toContain(path);
        for (const target of [[], toRevision({ revision: 1 })]) {
          const outcome = await site.restored([...key, ...target]).catch((error: Error) => error.message);
          if (typeof outcome !== "string") {
            expect(outcome, `${path} ${name}`).toEqual(stateAt(outcome));
            continue;
          }
          expect(outcome, name).toContain(path);
          const offer = /good point .*: (--timeline .*)/.exec(outcome)?.[1]?.split(" ") ?? [];
          expect(await site.restored([...key, ...offer])).toEqual(stateAt({ revision: Number(offer.at(-1)) }));
        }
        writeFileSync(file, bytes);
      }
    }
    expect(await backup("verify", site.url, ...key)).toMatchObject({ status: 0, stderr: "" });
  });
});

describe("an encrypted backup", () => {
  it("shows no data, and needs one of its secret keys", async () => {
    await using site = new Site();
    const names = ["first", "second", "wrong"];
    const recipients = await Promise.all(names.map(async (name) => (await backup("keygen", site.path(name))).stdout.trim()));
    expect((await backup("keygen", site.path("first"))).stderr).toContain("already exists");
    const [state] = await writeEach(await site.start("old", { backupRecipient: recipients.slice(0, 2) }), ["confidential"]);
    for (const path of site.objects()) expect(readFileSync(join(site.bucket, path), "latin1")).not.toMatch(/confidential|key-0/);
    expect(await site.restored(["--identity", site.path("second")])).toEqual(state);
    await expect(site.restored()).rejects.toThrow("pass the file with its secret key as --identity");
    await expect(site.restored(["--identity", site.path("wrong")])).rejects.toThrow("do not decrypt the backup");
    expect(await backup("verify", site.url)).toMatchObject({ status: 0, stderr: expect.stringContaining("pass --identity") });
    await expect(site.start("other", { backupRecipient: [`${recipients[0]}q`] })).rejects.toThrow("not a valid age public key");
  });
});

describe("the uploader", () => {
  it("continues one timeline without a gap when the leader changes", async () => {
    await using site = new Site();
    await utl("init", site.url);
    const cluster = await startCluster(["a", "b", "c"], { backupUrl: site.url });
    try {
      await archived(await cluster.leader());
      const states: KeyState[] = [];
      for (const round of ["1", "2"]) {
        const leader = await cluster.leader();
        await eventually("a write", () => put(leader, "key", round));
        states.push(await stateOfMember(leader));
        // It stops without uploading its last changes.
        leader.server.fail(new Error("crashed"));
        await cluster.stop(leader.name);
        await (await cluster.start(leader.name)).ready;
      }
      await eventually("the archive is current", async () => (await rangesOf(site.url)).at(-1)?.toRevision === states.at(-1)?.revision);
      expect(await rangesOf(site.url)).toMatchObject([{ fromRevision: 1 }]);
      for (const state of states) expect(await site.restored(toRevision(state))).toEqual(state);
    } finally {
      await cluster.close();
    }
  });

  it("names its URL and error in the metrics, unless there are users or a cluster secret", async () => {
    await using site = new Site();
    using _ = vi.spyOn(FileBucket.prototype, "put").mockRejectedValue(new Error(`${site.directory} is full`));
    const failing = async (name: string, config = {}): Promise<EtcdServer> => {
      const member = await site.start(name, config);
      await eventually("the failure is reported", () => member.server.backupStatus?.failing);
      return member;
    };
    const open = await failing("open");
    expect(await open.metrics.text()).toContain(`holdfast_backup_lag_seconds{url="${site.url}"}`);
    await open.client.auth.addUser("root", "password");
    await open.client.auth.grantRole("root", "root");
    await open.client.auth.enable();
    for (const member of [open, await failing("secret", { clusterSecret: "0123456789abcdefghijklmnopqrstuvwxyzABCD" })]) {
      const metrics = await member.metrics.text();
      expect(metrics).toContain('holdfast_backup_lag_seconds{url="file://"}');
      expect(metrics).toContain('holdfast_backup_error{message="see the log');
      expect(metrics).not.toContain(site.directory);
    }
  });

  it("reports an outage, does not delay writes, and shows a gap only if the history is lost", async () => {
    await using site = new Site();
    let member = await site.start("old");
    const [first] = await writeEach(member, ["1"]);
    const duringOutage = async (work: () => Promise<void>): Promise<void> => {
      renameSync(site.bucket, site.path("away"));
      writeFileSync(site.bucket, "");
      await work();
      await eventually("the failure is reported", () => member.server.backupStatus?.failing);
      expect(await member.metrics.text()).toMatch(/holdfast_backup_error\{message=".*cannot/);
      await member.close();
      rmSync(site.bucket);
      renameSync(site.path("away"), site.bucket);
      member = await site.start("old");
      await archived(member);
    };
    let leased: KeyState | undefined;
    await duringOutage(async () => {
      const { id } = await member.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), {});
      await member.services.kv.put(api.PutRequest.create({ key: text("leased"), lease: id }), {});
      leased = await stateOfMember(member);
      await member.services.lease.leaseRevoke(api.LeaseRevokeRequest.create({ id }), {});
    });
    expect(await rangesOf(site.url)).toMatchObject([{ fromRevision: 1, toRevision: 4 }]);
    const bridged = await backup("restore", site.url, "--data-dir", site.path("new"), "--to-revision", "3", "--bump-revision", "0");
    expect(bridged.stderr).toContain("archived late");
    const restored = await site.start("new", { backupUrl: "" });
    expect(await stateOfMember(restored)).toEqual(leased);
    expect((await restored.services.lease.leaseLeases(api.LeaseLeasesRequest.create(), {})).leases).toHaveLength(1);

    await duringOutage(async () => {
      for (const value of ["2", "3"]) await put(member, "key-0", value);
      await compact(member);
    });
    expect(await rangesOf(site.url)).toMatchObject([{ toRevision: 4 }, { fromRevision: 6, toRevision: 6 }]);
    expect((await backup("list", site.url)).stdout).toContain("gap from");
    await expect(site.restored(["--to-revision", "5"])).rejects.toThrow(
      /gap there\n.*last good point is revision 4.*\n.*next good point is revision 6/,
    );
    expect(await site.restored(toRevision(first as KeyState))).toEqual(first);
    expect(await backup("verify", site.url)).toMatchObject({ status: 0 });
  });

  it("starts a new timeline for a data directory that was rolled back and has caught up", async () => {
    await using site = new Site();
    await (await site.start("original")).close();
    cpSync(site.path("original"), site.path("copy"), { recursive: true });
    const original = await site.start("original");
    const [, theirs] = await writeEach(original, ["original", "same"]);
    await original.close();
    const unseen = await site.start("copy", { backupUrl: "none" });
    for (const [at, value] of ["copy", "same", "more"].entries()) await put(unseen, `key-${at % 2}`, value);
    await unseen.close();
    const copy = await site.start("copy");
    await archived(copy);
    expect(new Set((await rangesOf(site.url)).map(({ timeline }) => timeline)).size).toBe(2);
    await expect(site.restored()).rejects.toThrow("--timeline");
    await runPrinted(/`(holdfastutl .*?)`/.exec(await site.reported("also has data"))?.[1] as string);
    expect(await site.restored()).toEqual(await stateOfMember(copy));
    expect(await site.restored(toRevision(theirs as KeyState))).toEqual(theirs);
  });

  it("does not hide the data behind an empty cluster that was founded again", async () => {
    await using site = new Site();
    const old = await site.start("old");
    const [state] = await writeEach(old, ["1"]);
    await old.close();
    await archived(await site.start("empty"));
    expect(await site.restored()).toEqual(state);
  });

  it("deletes only what the retention no longer needs", async () => {
    await using site = new Site();
    const member = await site.start("old", { backupRetention: 1500, backupSnapshotInterval: 400 });
    await archived(member);
    const oldest = join(site.bucket, site.objects().at(-1) as string);
    const states: (readonly [KeyState, number])[] = [];
    await eventually("the first snapshot is deleted", async () => {
      for (const state of await writeEach(member, ["value"])) states.push([state, Date.now()]);
      return !existsSync(oldest);
    });
    await member.close();
    const kept = states.filter(([, timeMs], at) => timeMs > Date.now() - 1500 || at === states.length - 1);
    for (const [state] of kept) expect(await site.restored(toRevision(state))).toEqual(state);
    await expect(site.restored(["--to-revision", "1"])).rejects.toThrow("it begins at");
    expect(await backup("verify", site.url)).toMatchObject({ status: 0 });
  });
});
