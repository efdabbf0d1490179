/** Runs commands of docs/guides/replacing-etcd.md. The whole guide runs in kubeadm/main.ts. */
import { execFile, execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { HOLDFAST_VERSION } from "../../../../src/base/system/build-info.ts";
import { prepareBuild, ROOT, SERVER } from "../../../support/built.ts";
import { ETCD_VERSIONS_MISSING, etcdOf } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { shellBlocks } from "../../../support/guide.ts";
import { ProcessCluster } from "../../../support/process-cluster.ts";
import { replace } from "../../../support/replacing.ts";
import { holdfastKind, postJson } from "../../../support/server-process.ts";
import { eventually } from "../../../support/waiting.ts";
import { scratch } from "./support.ts";

const PATCHES = join(ROOT, "deploy/kubeadm");

test.for([
  ["ExecStart=/usr/bin/etcd $DAEMON_ARGS", "$DAEMON_ARGS"],
  ["ExecStart=/usr/bin/etcd", ""],
  ["ExecStart=/usr/local/bin/etcd \\\n  --name %H \\\n  --data-dir=/var/lib/etcd", "--name %H --data-dir=/var/lib/etcd"],
  ["ExecStart=/usr/bin/etcd --old\n[Service]\nExecStart=\nExecStart=/usr/bin/etcd --new", "--new"],
])("the systemd drop-in keeps the flags of %j", ([lines, flags]) => {
  const root = scratch();
  writeFileSync(join(root, "unit"), `[Service]\nExecStartPre=/bin/true\n${lines}\nRestart=always\n`);
  writeFileSync(join(root, "holdfast"), "", { mode: 0o755 });
  const [block] = shellBlocks("guides/replacing-etcd", "Replacing a member under systemd");
  const script = `PATH=${root}:$PATH; systemctl() { cat ${root}/unit; }\n${block.replaceAll("/etc/systemd/system", root)}`;
  execFileSync("sh", ["-ec", script]);
  const written = readFileSync(join(root, "etcd.service.d/zz-holdfast.conf"), "utf8");
  expect(written.replace(/ +/g, " ")).toContain(`ExecStart=\n${`ExecStart=${root}/holdfast ${flags}`.trim()}\n`);
});

test.for([
  ["its log", 0],
  ["a separate --wal-dir", 1],
] as const)("rollback works on a mount point with %s", { timeout: 300_000 }, async ([, block], context) => {
  const etcd = etcdOf("3.6");
  if (etcd === undefined) return context.skip(ETCD_VERSIONS_MISSING);
  context.skip(spawnSync("unshare", ["--mount", "true"]).status !== 0, "mount namespaces are not permitted");
  prepareBuild();
  const wal = join(scratch(), "wal");
  const flags = block === 0 ? [] : ["--wal-dir", wal];
  await using cluster = new ProcessCluster({ kind: etcd, portBase: await freePorts(2), flags });
  await cluster.startAll();
  const { first } = cluster;
  const { dataDir, clientUrl } = first.spec;
  await replace(cluster, first, holdfastKind(SERVER));
  await postJson(clientUrl, "/v3/kv/put", { key: "a2V5", value: "bmV3" });
  await cluster.stop(first);

  mkdirSync(wal, { recursive: true });
  const script = `
    holdfastutl() { ${process.execPath} ${join(ROOT, "dist/cli/etcdutl.js")} "$@"; }
    mount --bind "$DATA" "$DATA"
    mount --bind "$WAL" "$WAL"
    ${shellBlocks("guides/replacing-etcd", "Convert the data directory")[block]}`;
  execFileSync("unshare", ["--mount", "sh", "-ec", script], { env: { ...process.env, DATA: dataDir, WAL: wal } });
  first.kind = etcd;
  await cluster.start(first);
  expect((await postJson(clientUrl, "/v3/kv/range", { key: "a2V5" })).text).toContain('"value":"bmV3"');
});

test("the verification ends in a cluster with a learner", { timeout: 300_000 }, async () => {
  prepareBuild();
  await using cluster = new ProcessCluster({ kind: holdfastKind(SERVER), portBase: await freePorts(4) });
  await cluster.startAll();
  const { clientUrl } = cluster.first.spec;
  const learner = await cluster.add(cluster.first, true);
  cluster.launch(learner);
  const isListed = async (): Promise<boolean> => (await cluster.memberList(cluster.first)).every(({ clientUrls }) => clientUrls.length > 0);
  await eventually("the learner has published its URL", isListed, 60_000);

  const script = `
    holdfastctl() { ${process.execPath} ${join(ROOT, "dist/cli/etcdctl.js")} "$@"; }
    ${shellBlocks("guides/replacing-etcd", "Set up the shell")[0].replace(/^export .*/gm, "")}
    ${shellBlocks("guides/replacing-etcd", "Verification")[0]}`;
  const env = { ...process.env, ETCDCTL_ENDPOINTS: clientUrl };
  const { stdout } = await promisify(execFile)("bash", ["-ec", script], { env, timeout: 60_000 });
  expect(stdout.match(/^\S+(?=, \d+)/gm)).toEqual([clientUrl]);
});

test("the kubeadm patch names the image of this version", () => {
  const { spec } = parse(readFileSync(join(PATCHES, "etcd+strategic.yaml"), "utf8"));
  expect(spec.containers).toMatchObject([{ name: "etcd", image: `holdfast:${HOLDFAST_VERSION}` }]);
});
