/** The usage and the limits of prefixes in `holdfastctl`, the client, doctor and the metrics. */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import type { Finding } from "../../../../src/api/diagnostics.contract.ts";
import { parseSize } from "../../../../src/base/text/parse-size.ts";
import { grpc } from "../../../../src/client/grpc/index.ts";
import { createClient } from "../../../../src/client/index.ts";
import { type EtcdClient, type EtcdConfig, joinCluster, startEtcd } from "../../../../src/index.ts";
import type { PrefixLimit } from "../../../../src/layouts/prefix-limit.ts";
import { ETCD_VERSIONS_MISSING, etcdOf } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { ProcessCluster } from "../../../support/process-cluster.ts";
import { eventually } from "../../../support/waiting.ts";
import { runCtl } from "./support.ts";

const KB = "x".repeat(1000);
const PATIENT = ["--dial-timeout=20s", "--command-timeout=20s"];

type Ctl = (words: string) => Promise<{ status: number; stdout: string; stderr: string }>;

function ctlAt(...flags: string[]): Ctl {
  return async (words) => {
    const { status, stdout, stderr } = await runCtl([...words.split(" "), ...flags, ...PATIENT]);
    return { status, stdout: stdout.toString(), stderr };
  };
}

async function started(config: EtcdConfig = {}): Promise<{ client: EtcdClient; url: string; ctl: Ctl }> {
  const server = await startEtcd(
    { inMemory: true, listenClientUrls: ["http://127.0.0.1:0"], listenPeerUrls: [], ...config },
    { onWarning: () => undefined },
  );
  onTestFinished(() => server.close());
  const url = server.clientUrls[0] as string;
  return { client: server.client, url, ctl: ctlAt(`--endpoints=${url}`) };
}

async function findingOf(ctl: Ctl, check: string): Promise<Finding | undefined> {
  const { findings } = JSON.parse((await ctl("doctor -w json")).stdout) as { findings: Finding[] };
  return findings.find((finding) => finding.check === check);
}

it("parses sizes as people type them", () => {
  expect(["500", "2kb", "10M", "1.5 GiB", "64Mi", "7B"].map(parseSize)).toEqual([500, 2000, 1e7, 1.5 * 2 ** 30, 2 ** 26, 7]);
  expect(["", "-1", "1.5", "1,5GB", "MB", "5 bytes", "99999TB"].map(parseSize)).toEqual(Array(7).fill(undefined));
});

describe("holdfastctl", { timeout: 60_000 }, () => {
  it("sets, lists and removes a limit, and shows the usage in every format", async () => {
    const { client, ctl } = await started();
    for (const key of ["a/1", "a/1", "a/2", "b/1", "c"]) await client.put(key, KB);
    const set = await ctl("limit set a/ --bytes 1MB --keys 2");
    expect(set).toEqual({
      status: 0,
      stdout: 'Prefix "a/" is limited to 1.0 MB and 2 keys\n',
      stderr: expect.stringContaining("no member compacts"),
    });
    expect(await ctl("put a/3 x")).toMatchObject({ status: 1, stderr: expect.stringContaining("has reached its limit of 2 keys") });
    expect((await ctl("limit list")).stdout).toMatch(
      /\n"a\/" +2 +2\.\d kB +1\.\d kB +3\.\d kB +1\.0 MB \(0 %\), 2 keys \(100 %\) +6\.0 MB, 1,010 keys\n$/,
    );
    expect((await ctl("usage --limit 1")).stdout).toMatch(/FOLDER.*\n"a\/".*\n\(in no folder\) +1 [\s\S]*Not listed: 2 smaller folders/);
    expect(JSON.parse((await ctl("usage b/ -w json")).stdout)).toMatchObject({ total: { key: btoa("b/"), keys: 1 } });
    for (const command of ["usage", "limit list", "limit set b/ --keys 9"])
      for (const format of ["table", "fields", "json", "protobuf"]) expect((await ctl(`${command} -w ${format}`)).status).toBe(0);
    expect((await ctl("limit set a/b/ --keys 1 --separate")).stdout).toBe('Prefix "a/b/" is limited to 1 key, separately\n');
    expect([(await ctl("put a/b/1 x")).status, (await ctl("limit list")).stdout]).toEqual([
      0,
      expect.stringContaining("(100 %), separate"),
    ]);
    expect([(await ctl("limit remove a/")).status, (await ctl("limit remove a/")).status, (await ctl("put a/3 x")).status]).toEqual([
      0, 1, 0,
    ]);
  });

  it("rejects bad arguments, and stores nothing", async () => {
    const { ctl } = await started();
    const bad = ["set a/", "set --keys 1", "set a/ --bytes lots", "set a/ --bytes 0", "set a/ --keys 0", "remove", "list a/"];
    for (const words of [...bad.map((rest) => `limit ${rest}`), "usage a b", "usage --limit 1001"])
      expect([words, (await ctl(words)).status]).toEqual([words, 128]);
    expect((await ctl("limit list")).stdout).toBe("");
  });

  it("works with --data-dir", async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "holdfast-limits-"));
    onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
    await using _replica = await joinCluster({ dataDir });
    const ctl = ctlAt(`--data-dir=${dataDir}`);
    expect(await ctl("limit set a/ --bytes 1MB --keys 5")).toMatchObject({ status: 0, stderr: "" });
    expect((await ctl("limit list")).stdout).toContain("5 keys (0 %)");
  });

  it("says that etcd neither measures nor enforces", async ({ skip }) => {
    const kind = etcdOf("3.7");
    if (kind === undefined) return skip(ETCD_VERSIONS_MISSING);
    await using cluster = new ProcessCluster({ kind, portBase: await freePorts(2) });
    await cluster.startAll();
    const ctl = ctlAt(`--endpoints=${cluster.first.spec.clientUrl}`);
    expect(await ctl("usage")).toMatchObject({ status: 1, stderr: expect.stringContaining("because it runs etcd") });
    expect(await ctl("limit set a/ --keys 5")).toMatchObject({ status: 0, stderr: expect.stringContaining("does not enforce limits") });
    expect((await ctl("limit list")).stdout).toMatch(/"a\/"( +-){4} +5 keys +-\n/);
  });
});

describe("the client", { timeout: 60_000 }, () => {
  it.each(["in-process", "HTTP", "gRPC"])("measures and limits prefixes within its namespace: %s", async (way) => {
    const { client: embedded, url } = await started();
    await using remote = createClient({ endpoints: [url], transport: way === "gRPC" ? grpc() : undefined });
    const client = (way === "in-process" ? embedded : remote).namespace("t/");
    await embedded.maintenance.setLimit("", { keys: 100 });
    await client.maintenance.setLimit("a/", { keys: 1 });
    await Promise.all([embedded.put("a/outside", KB), client.put("a/1", KB)]);
    await expect(client.put("a/2", "")).rejects.toMatchObject({ reason: "prefix-limit" });
    const limited = { key: "a/", keys: 1, historyBytes: 0, limit: { keys: 1 } };
    const report = { total: { key: "", keys: 1 }, folders: [limited], keys: [{ key: "a/1" }], limits: [limited], partial: false };
    expect(await client.maintenance.usage()).toMatchObject(report);
    expect([await client.maintenance.removeLimit("a/"), await client.maintenance.removeLimit("a/")]).toEqual([true, false]);
    await client.put("a/2", "");
  });

  it("rejects bad input", async () => {
    const { maintenance } = (await started()).client;
    for (const limit of [{}, undefined, { bytes: "1MB" }, { keys: 0 }, { keys: 1, size: 1 }])
      await expect(maintenance.setLimit("a/", limit as never)).rejects.toMatchObject({ name: "InvalidUseError" });
    await expect(maintenance.setLimit(undefined as never, { keys: 1 })).rejects.toThrow("a prefix must be");
    await expect(maintenance.usage("", { max: 1 } as never)).rejects.toThrow("did you mean limit?");
  });
});

describe("doctor", { timeout: 60_000 }, () => {
  it.each([
    ["history", () => "/app/hot/state", /largest key is "\/app\/hot\/state" with .*, mostly history/],
    ["current data", (n: number) => `/app/logs/${n}/line`, /largest prefix is "\/app\/logs\/" with .*, mostly current data/],
  ])("names the culprit of a store full of %s, and its advice brings writes back", async (_, keyOf, culprit) => {
    const { client, ctl } = await started({ quotaBackendBytes: 1e6 });
    await client.put("/app/users/1", KB.repeat(50));
    await expect(async () => {
      for (let n = 0; n < 100; n += 1) await client.put(keyOf(n), randomBytes(20_000));
    }).rejects.toMatchObject({ reason: "no-space" });
    const { summary, advice } = await eventually("the alarm is reported", () => findingOf(ctl, "nospace-alarm"));
    expect([summary, (await findingOf(ctl, "quota"))?.summary]).toEqual([expect.stringMatching(culprit), expect.stringMatching(culprit)]);
    if (advice.startsWith("Delete keys")) await ctl("del --prefix /app/logs/");
    let revision = "";
    for (const [command] of advice.matchAll(/(?<=holdfastctl )(usage|endpoint status -w fields|compact \w+|alarm disarm)/g)) {
      const { status, stdout } = await ctl(command.replace("REVISION", revision));
      revision = /"Revision" : (\d+)/.exec(stdout)?.[1] ?? "";
      expect([command, status]).toEqual([command, 0]);
    }
    await client.put("/app/users/2", KB.repeat(50));
  });
});

describe("the advice for a full prefix works in an idle store", { timeout: 60_000 }, () => {
  const fill = (client: EtcdClient, keyOf: (n: number) => string): Promise<unknown> =>
    Promise.all(Array.from({ length: 300 }, (_, n) => client.put(keyOf(n), "")));

  it.each<[string, PrefixLimit, (n: number) => string, string, string]>([
    ["keys", { keys: 100 }, (n) => `a/${n}`, "delete keys, or", "Delete keys there, or"],
    ["current data", { bytes: 10_000 }, (n) => `a/${n}`, "delete keys and compact", "Delete keys there and then compact"],
    ["history", { bytes: 10_000 }, () => "a/hot", "writes resume after a compaction", "Compact (holdfastctl compact REVISION)"],
  ])("%s", async (_, limit, keyOf, error, advice) => {
    const { client, ctl } = await started();
    await fill(client, keyOf);
    await client.maintenance.setLimit("a/", limit);
    await expect(client.put("a/new", KB)).rejects.toThrow(error);
    expect((await findingOf(ctl, "prefix-limit"))?.advice).toContain(advice);
    if (advice.startsWith("Delete")) await ctl("del --prefix a/");
    // The console's button also compacts at the current revision.
    if (/compact/i.test(advice)) expect((await ctl(`compact ${await client.revision()}`)).status).toBe(0);
    for (const key of ["a/new", "a/next"]) await client.put(key, KB);
    expect(await findingOf(ctl, "prefix-limit")).toBeUndefined();
  });

  it("and an emptied store no longer looks full", async () => {
    const { client, ctl } = await started({ quotaBackendBytes: 400_000 });
    await fill(client, (n) => `a/${n}${KB}`);
    expect((await findingOf(ctl, "quota"))?.advice).toContain("Delete keys that you do not need");
    await ctl("del --prefix a/");
    await ctl(`compact --physical ${await client.revision()}`);
    expect(await findingOf(ctl, "quota")).toBeUndefined();
    await fill(client, (n) => `b/${n}${KB}`);
  });
});

it("reports a nearly full prefix in doctor and the metrics, which hide its name under authentication", async () => {
  const { client, url, ctl } = await started();
  const scrape = async (): Promise<string[]> => (await (await fetch(`${url}/metrics`)).text()).match(/^holdfast_prefix_.*/gm) ?? [];
  await client.maintenance.setLimit("a/", { keys: 1 });
  await client.maintenance.setLimit("b/", { bytes: 1e6 });
  await client.put("a/1", "");
  await expect(client.put("a/2", "")).rejects.toThrow();
  expect((await findingOf(ctl, "prefix-limit"))?.summary).toBe(
    'The prefix "a/" is full (1 of 1 key). Its limit rejected a write of 1 new key.',
  );
  const samples = ['limit_used_ratio{prefix="a/"} 1', 'rejections_total{prefix="a/"} 1', 'limit_bytes{prefix="b/"} 1e+06'];
  expect(await scrape()).toEqual(expect.arrayContaining(samples.map((sample) => `holdfast_prefix_${sample}`)));
  for (const user of ["root", "guest"]) await client.auth.addUser(user, "secret");
  await client.auth.grantRole("root", "root");
  await client.auth.enable();
  expect(await scrape()).toContain('holdfast_prefix_limit_used_ratio{prefix=""} 1');
  expect((await scrape()).filter((line) => !line.includes('{prefix=""}'))).toEqual([]);
  expect(await findingOf(ctlAt(`--endpoints=${url}`, "--user=guest:secret"), "prefix-limit")).toBeUndefined();
}, 60_000);
