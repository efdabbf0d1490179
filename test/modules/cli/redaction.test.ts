/** Passes marker values wherever a secret can be given, and looks for them in all output. */
import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inspect, promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import { shownWords } from "../../../src/base/text/redaction.ts";
import { type JoinConfig, joinCluster, startEtcd } from "../../../src/index.ts";
import { presumedAt, writeBackupFile } from "../../../src/server/directory/backup-file.ts";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { Program } from "../../support/program.ts";
import { eventually } from "../../support/waiting.ts";

const MARK = "marker-7391";
const KEY = `-----BEGIN PRIVATE KEY-----\n${MARK}\n-----END PRIVATE KEY-----`;

it("shows ordinary flags unchanged", () => {
  const words = ["--name", "a", "--key-file=/etc/tls.key", "--initial-cluster-token=t", "--backup-url=s3://b/p?region=r", "file:///a@b"];
  expect(shownWords(words)).toEqual(words);
});

it.each([
  { secret: MARK },
  { secret: { MARK } },
  { clusterSecret: [MARK] },
  { clusterSecretFile: MARK },
  { discoveryPassword: [MARK] },
  { autoTls: KEY },
  { peers: `https://user:${MARK}@host:2380` },
  { peerKeyFile: `\n${KEY}` },
  { backupUrl: `"s3://id:${MARK}@bucket"` },
  { backupUrl: `s4://bucket?secret-key=${MARK}` },
  { backupRecipient: `AGE-SECRET-KEY-${MARK}` },
  { listenClientUrls: `http://user:${MARK}@127.0.0.1:0` },
])("the error for %j has no secret", async (config) => {
  expect(await joinCluster(config as JoinConfig).catch(inspect)).toMatch(new RegExp(`^ConfigError(?!.*${MARK})`, "s"));
});

it("a server's log, metrics and debug pages have no secret", { timeout: 120_000 }, async () => {
  prepareBuild();
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-redaction-"));
  const port = await freePorts(3);
  const [client, peer, bucket] = [0, 1, 2].map((at) => `http://127.0.0.1:${port + at}`);
  const env = {
    ETCD_CLUSTER_SECRET: MARK.repeat(4),
    ETCD_CLUSTER_SECRETS: MARK,
    ETCD_ROOT_PASSWORD: MARK,
    ETCD_DISCOVERY_USER: `user:${MARK}`,
    ETCD_BACKUP_URL: `s3://private-bucket?region=r&endpoint=${bucket}`,
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: MARK,
    AWS_EC2_METADATA_DISABLED: "true",
  };
  const flags = [SERVER, `--listen-client-urls=${client}`, `--advertise-client-urls=${client}`, `--listen-peer-urls=${peer}`];
  const more = ["--log-level=debug", "--allow-plaintext=clients", "--discovery-password", MARK];
  // The store was accepted, and its bucket has failed since.
  const { ETCD_BACKUP_URL: url } = env;
  await (await startEtcd({ dataDir: join(cwd, "default.etcd"), listenClientUrls: [], listenPeerUrls: [] })).close();
  await writeBackupFile(
    { config: { dataDirectory: join(cwd, "default.etcd"), walDirectory: "" }, deps: { disk: systemDisk(), logger: silentLogger } },
    presumedAt(url),
  );
  const server = new Program([process.execPath, ...flags, ...more], { cwd, env });
  onTestFinished(async () => {
    await server.kill();
    rmSync(cwd, { recursive: true });
  });
  const page = async (path: string): Promise<string> => (await fetch(`${client}${path}`)).text();
  await eventually("the backup fails", async () => (await page("/metrics")).includes("holdfast_backup_error{"));
  const pages = (await Promise.all(["/metrics", "/debug/vars", "/debug/pprof/cmdline", "/readyz?verbose"].map(page))).join();
  expect(pages).toContain("--discovery-password");
  expect(pages).not.toContain("private-bucket");
  expect(server.stderr).toContain("ETCD_ROOT_PASSWORD");
  expect(server.output() + pages).not.toContain(MARK);

  for (const flag of [`--cluster-secret=${MARK}`, `--backup-url='s3://id:${MARK}@b'`, `--cors=http://u:${MARK}@h:1`]) {
    const { stderr } = await promisify(execFile)(process.execPath, [...flags, flag], { cwd }).catch((error: { stderr: string }) => error);
    expect(stderr).toMatch(new RegExp(`^(?!.*${MARK}).`, "s"));
  }
});

it("does not start with an empty secret in its environment", () => {
  prepareBuild();
  const options = { env: { ETCD_CLUSTER_SECRET: "" }, encoding: "utf8", timeout: 30_000 } as const;
  expect(spawnSync(process.execPath, [SERVER, "--config-file=absent"], options).stderr).toContain("ETCD_CLUSTER_SECRET is empty");
});
