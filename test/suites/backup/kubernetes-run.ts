/**
 * `npm run suite -- restore-prefix --kubernetes DIR`: deletes a namespace through kube-apiserver,
 * compacts, and brings it back as docs/operations/continuous-backup.md says. kubectl, a watch and
 * the informers of kube-controller-manager must see it without a restart.
 */

import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { join, resolve } from "node:path";
import { parseArgs, promisify } from "node:util";
import { Site } from "../../modules/continuous-backup/support.ts";
import { prepareBuild, ROOT, SERVER } from "../../support/built.ts";
import { KubeApiServer } from "../../support/kube-apiserver.ts";
import { holdfastutl } from "../../support/operator.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const { values } = parseArgs({ options: { kubernetes: { type: "string" } } });
assert(values.kubernetes !== undefined, "--kubernetes must name a directory with kubectl, kube-apiserver and kube-controller-manager");
const tools = resolve(values.kubernetes);
const PATIENCE_MS = 300_000;
const KINDS = "configmaps,secrets,deployments";

prepareBuild();
execFileSync("ip", ["link", "set", "lo", "up"]);
await using site = new Site();
await using cluster = new ProcessCluster({ kind: holdfastKind(SERVER), portBase: 2379, flags: ["--backup-url", site.url] });
await holdfastutl(["init", site.url]);
await cluster.startAll();

await using kube = new KubeApiServer(tools, site.directory);
const run = async (program: string, words: readonly string[]): Promise<string> =>
  (await promisify(execFile)(program, words, { env: { HOME: site.directory } })).stdout;
const kubectl = (words: string): Promise<string> => kube.kubectl(words);
const ctl = (...words: string[]): Promise<string> =>
  run(process.execPath, [join(ROOT, "dist/cli/etcdctl.js"), "--command-timeout=60s", ...words]);
const objects = (): Promise<string> => kubectl(`get ${KINDS} -n shop -o jsonpath={range.items[*]}{.metadata.uid}{.data}{.spec}{end}`);

await kube.start(cluster.first.spec.clientUrl);
kube.spawn(
  "kube-controller-manager",
  `--kubeconfig=${kube.kubeconfig} --leader-elect=false --secure-port=0 --controllers=namespace,deployment`,
);
for (const words of [
  "namespace shop",
  "configmap prices -n shop --from-literal=tea=3",
  "secret generic login -n shop --from-literal=pin=1",
]) {
  await kubectl(`create ${words}`);
}
await kubectl("create deployment web -n shop --image=web");
await eventually(
  "the controller creates a replica set",
  async () => (await kubectl("get replicasets -n shop -o name")) !== "",
  PATIENCE_MS,
);
const before = await objects();
const watch = kube.spawn("kubectl", "get configmaps -n shop --watch --output-watch-events");
await eventually("the watch runs", () => watch.output().includes("prices"), PATIENCE_MS);
const time = new Date().toISOString();
await sleep(100);

await kubectl("delete namespace shop");
assert.equal(await objects(), "");
await ctl("compact", String((await cluster.status(cluster.first)).header?.revision), "--physical");

// The replica set is left out. The controller creates it again only if its informer sees the rest.
const match = "^/registry/(?!replicasets/).*/shop(/|$)";
console.log(await ctl("restore-prefix", "/registry/", "--match", match, "--from", site.url, "--to-time", time, "--yes"));
assert.equal(await objects(), before);
await eventually("the watch sees the object again", () => /DELETED +prices[\s\S]*ADDED +prices/.test(watch.output()), PATIENCE_MS);
await eventually(
  "the controller's informer sees the deployment",
  async () => (await kubectl("get replicasets -n shop -o name")) !== "",
  PATIENCE_MS,
);
console.log("kubectl, its watch and the deployment controller see the restored namespace");
// Every failure above throws.
console.log("1 passed, 0 failed");
