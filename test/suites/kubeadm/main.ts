/**
 * Replaces the etcd of a kubeadm control plane with the release, and rolls it back, by running the
 * commands of docs/guides/replacing-etcd.md. test/suites.md describes the trial.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { parse } from "yaml";
import { shellBlocks } from "../../support/guide.ts";
import { eventually } from "../../support/waiting.ts";
import { ApiLoad } from "./api-load.ts";
import { etcdctlOf, fill, startEtcdCluster } from "./control-plane.ts";
import { Host, makeNetwork } from "./host.ts";
import { CTR, StaticPod } from "./static-pod.ts";

const START_MS = 600_000;
// A watch that resumes during an election gets "no leader". The API server retries it without a
// list.
const RELIST =
  /watch chan error: (?!etcdserver: no leader)|unexpected ListAndWatch error|Terminating all watchers|too old resource version/;

const { values } = parseArgs({
  options: {
    kubernetes: { type: "string" },
    release: { type: "string", default: "release" },
    megabytes: { type: "string", default: "100" },
  },
});
const { HOLDFAST_ETCD_VERSIONS: versions, HOLDFAST_ORACLE_ETCDUTL: etcdutl } = process.env;
assert(values.kubernetes !== undefined, "--kubernetes must name a directory with kubeadm, kubectl and kube-apiserver");
assert(versions !== undefined && etcdutl !== undefined, "set HOLDFAST_ETCD_VERSIONS and HOLDFAST_ORACLE_ETCDUTL");
const [tools, release, etcd] = [resolve(values.kubernetes), resolve(values.release), resolve(versions, "3.6")];
assert(existsSync(release), `${release} does not exist; run npm run release first`);

const guide = (heading: string) => shellBlocks("guides/replacing-etcd", heading);
const log = (text: string): void => console.log(`${new Date().toISOString().slice(11, 19)} ${text}`);

/** Runs a block of the guide in a shell that is set up as the guide says. */
async function follow(host: Host, heading: string, block = 0): Promise<string> {
  const startMs = performance.now();
  const output = await host.run(`${guide("Set up the shell")[0]}${guide(heading)[block]}`);
  log(`${host.name}: ${heading} (${((performance.now() - startMs) / 1000).toFixed(1)} s)`);
  return output;
}

/** The guide says to repeat the check once: the API server compacts every five minutes. */
async function verify(host: Host): Promise<void> {
  const check = async (): Promise<void> => {
    const output = await follow(host, "Verification");
    const hashes = [...output.matchAll(/^https:\S+, (\d+)/gm)].map(([, hash]) => hash);
    assert(hashes.length === 3 && new Set(hashes).size === 1, `the hashes differ:\n${output}`);
  };
  await check().catch((error: unknown) => {
    log(`repeating the verification after: ${error}`);
    return check();
  });
}

async function leaderLast(hosts: readonly [Host, ...Host[]]): Promise<readonly Host[]> {
  const table = (await follow(hosts[0], "Find the leader")).split("\n").map((line) => line.split(/[|│]/).map((cell) => cell.trim()));
  const column = table.find((row) => row.includes("IS LEADER"))?.indexOf("IS LEADER") ?? -1;
  const leads = ({ address }: Host): boolean => table.some((row) => row[1] === `https://${address}:2379` && row[column] === "true");
  assert(hosts.some(leads), "the table shows no leader");
  return [...hosts.filter((host) => !leads(host)), ...hosts.filter(leads)];
}

async function requireWrites(host: Host, etcdctl: string, names: readonly string[]): Promise<void> {
  const prefix = "/registry/configmaps/default/";
  const keys = new Set((await host.run(`${etcdctl} get ${prefix} --prefix --keys-only --command-timeout 1m`)).split("\n"));
  assert.deepEqual(
    names.filter((name) => !keys.has(prefix + name)),
    [],
    "acknowledged writes are missing",
  );
}

/**
 * With `--patches`, kubeadm must write the running manifest again, as `join` and `upgrade` would.
 */
async function requireSameFromKubeadm(host: Host): Promise<void> {
  const written = await host.run(`
    sed 's|^kind: InitConfiguration|&\\npatches: { directory: /etc/kubernetes/patches }|' /etc/kubeadm.yaml >patched.yaml
    unshare --mount sh -ec '
      mount -t tmpfs tmpfs /etc/kubernetes/manifests
      kubeadm init phase etcd local --config patched.yaml >&2
      cat /etc/kubernetes/manifests/etcd.yaml'`);
  assert.deepEqual(parse(written), parse(host.read("/etc/kubernetes/manifests/etcd.yaml")));
}

const directory = mkdtempSync(join(tmpdir(), "holdfast-kubeadm-"));
log(`data and logs are in ${directory}, which is kept if the trial fails`);
makeNetwork();
const create = (number: number): Promise<Host> => Host.create(number, directory, tools);
const hosts = [await create(1), await create(2), await create(3)] as const;
const [first] = hosts;
await startEtcdCluster(hosts, etcd);
await fill(first, Number(values.megabytes));
log(`three etcd members hold ${values.megabytes} MB`);

for (const phase of ["kubeconfig super-admin", "control-plane apiserver"])
  await first.run(`kubeadm init phase ${phase} --config /etc/kubeadm.yaml`);
const apiServer = new StaticPod(first, "kube-apiserver", join(tools, "kube-apiserver"));
const load = new ApiLoad(first);
await eventually("the API server is ready", () => load.get("/readyz"), START_MS);

for (const host of hosts) {
  for (const name of readdirSync(release)) symlinkSync(join(release, name), join(host.directory, "home", name));
  host.installScript("ctr", CTR);
  host.installScript("sudo", 'exec "$@"');
  await host.run(shellBlocks("operations/install", "One file")[0]);
  console.log(await follow(host, "Dry run"));
}
await follow(first, "Take a backup");
await follow(first, "Give the API servers all endpoints");
await eventually("the new API server is ready", () => apiServer.starts === 2 && load.get("/readyz"), START_MS);
await eventually("the default namespace exists", () => load.get("/api/v1/namespaces/default"));
await load.start();
await eventually("writes are watched", () => load.watched.length > 100, START_MS);
const before = { initializations: await load.cacheInitializations(), logLength: apiServer.log().length };
assert(before.initializations > 0, "the API server does not count cache initializations");

let backup = { path: "", writes: [] as readonly string[] };
for (const [index, host] of (await leaderLast(hosts)).entries()) {
  await follow(host, "Patch the static pod");
  await requireSameFromKubeadm(host);
  await verify(host);
  if (index !== 1) continue;
  backup = { path: join(host.directory, "home/etcd-backup.db"), writes: [...load.acknowledged] };
  console.log(await follow(host, "Take a backup"));
}
for (const host of await leaderLast(hosts)) {
  await follow(host, "Stop the member", 1);
  await follow(host, "Convert the data directory");
  await follow(host, "Start etcd", 1);
  await verify(host);
  await host.run("curl -s http://127.0.0.1:2381/metrics | grep '^etcd_server_version.*\"3\\.6\\.'");
  await follow(host, "Delete holdfast's files");
}

await load.stop();
log(`${load.acknowledged.length} writes acknowledged, ${load.failures.length} failed, slowest ${Math.round(load.slowestMs)} ms`);
for (const failure of load.failures) console.log(failure);
for (const host of hosts) await requireWrites(host, etcdctlOf(etcd), load.acknowledged);
log("every member has every acknowledged write");

await eventually("the watch has caught up", () => load.watchEnded !== undefined || load.watched.includes(load.acknowledged.at(-1) ?? ""));
const watched = new Set(load.watched);
assert.deepEqual(
  {
    watchEnded: load.watchEnded,
    missed: load.acknowledged.filter((name) => !watched.has(name)),
    duplicates: load.watched.length - watched.size,
    relists: (await load.cacheInitializations()) - before.initializations,
    logged: RELIST.exec(apiServer.log().slice(before.logLength))?.[0],
  },
  { watchEnded: undefined, missed: [], duplicates: 0, relists: 0, logged: undefined },
);
log(`one watch saw all ${watched.size} writes, and none of ${before.initializations} watch caches relisted`);
log(`the API server retried ${apiServer.log().split("watch chan error").length - 1} watches after "no leader"`);

const member = "--name restored --initial-cluster restored=http://127.0.0.1:2480 --initial-advertise-peer-urls http://127.0.0.1:2480";
const restored = `--data-dir ${join(directory, "restored")} ${member}`;
const urls =
  "--listen-peer-urls http://127.0.0.1:2480 --listen-client-urls http://127.0.0.1:2479 --advertise-client-urls http://127.0.0.1:2479";
const restoredCtl = `${etcd}/etcdctl --endpoints http://127.0.0.1:2479`;
await first.run(`${resolve(etcdutl)} snapshot restore ${backup.path} ${restored}`);
spawn("nsenter", first.enter(`${etcd}/etcd ${restored} ${urls} --log-level error`.split(" ")), { stdio: "inherit" });
await eventually("etcd 3.6 starts on the backup", () => first.run(`${restoredCtl} endpoint health`), START_MS);
await requireWrites(first, restoredCtl, backup.writes);
log(`etcd 3.6 runs on the backup taken midway, with all ${backup.writes.length} earlier writes`);

rmSync(directory, { recursive: true, force: true });
console.log("1 passed, 0 failed");
process.exit(0);
