/**
 * `npm run suite -- <name> [options]` runs a test suite that is too long for `npm test`. Without a
 * name it lists them. test/suites.md describes each.
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { chooseProgram, runBuilt, typescript } from "./lib/programs.mjs";
import { prepareModules, ROOT, SERVER } from "./lib/setup.mjs";

const server = ["--server", SERVER];

const { args, options, isolated } = chooseProgram("suite", {
  explore: {
    about: "visits every state of small Raft clusters, of founding and of vote handover, within bounds",
    args: typescript("test/suites/explore/main.ts"),
  },
  deploy: {
    about: "deploys, scales and crashes a simulated service that uses joinCluster",
    args: typescript("test/chaos/deploy/main.ts"),
  },
  rollouts: {
    about: "deploys, scales and upgrades examples/service as real processes under load",
    args: typescript("test/suites/examples/rollouts/main.ts"),
  },
  disasters: {
    about: "destroys some or all machines of examples/service, with a real S3 server and under load",
    args: typescript("test/suites/examples/disasters/main.ts"),
  },
  pair: {
    about: "loses either of two machines, with a real S3 server, under load and under Kubernetes",
    args: typescript("test/suites/pair/main.ts"),
  },
  defaults: {
    about: "runs the production program and a default client through compactions, a deploy and a lost disk",
    args: typescript("test/suites/defaults/main.ts"),
  },
  compatibility: {
    about: "runs each release's own public-API tests and doc examples against this build",
    args: typescript("test/released/compatibility/main.ts"),
  },
  memory: {
    about: "fills, restarts, backs up and empties a member within a memory limit",
    args: typescript("test/suites/memory/memory-run.ts", ...server),
  },
  "kernel-memory": {
    about: "runs the memory suite in a QEMU guest, whose kernel enforces the limit; needs root",
    args: typescript("test/suites/memory/kernel-run.ts"),
  },
  recipes: {
    about: "runs locks, elections, schedules and queues under simulated faults",
    // The clients that record the history stay on one member, also while it is down.
    args: ["--disable-warning=HOLDFAST_UNREACHABLE", ...typescript("test/suites/recipes/main.ts")],
  },
  schedules: {
    about: "checks 100,000 scheduled runs while simulated replicas and members are killed",
    args: typescript("test/suites/recipes/schedules-run.ts"),
  },
  "real-input": {
    about: "stores the manifests and READMEs of node_modules, and reads them back",
    args: typescript("test/suites/real-input/main.ts", SERVER, ROOT),
  },
  foreign: {
    about: "runs etcd's Go client and npm's etcd3 against holdfast",
    args: typescript("test/suites/foreign/run.ts", ...server),
  },
  upstream: {
    about: "runs etcd's tests/common and Kubernetes' storage tests against holdfast; needs Go",
    args: typescript("test/suites/upstream/main.ts", ...server),
  },
  diff: {
    about: "compares the responses of holdfast and etcd to random requests",
    args: typescript("test/suites/diff/run.ts"),
  },
  soak: {
    about: "checks that memory, disk, descriptors and restart time stay level over 10 million requests",
    args: typescript("test/suites/soak/main.ts"),
  },
  "compare-ctl": {
    about: "compares holdfastctl with etcdctl, on both servers",
    args: typescript("test/suites/compare-ctl/main.ts", ...server),
  },
  histories: {
    about: "takes over etcd data directories with generated histories",
    args: typescript("test/suites/histories/main.ts", ...server),
  },
  nextjs: {
    about: "follows docs/guides/nextjs.md in a real Next.js application; needs the npm registry",
    args: typescript("test/suites/nextjs/main.ts"),
  },
  windows: {
    about: "runs members, tools and npm scripts with Node for Windows, under Wine",
    args: [join(ROOT, "test/suites/windows/run.mjs")],
  },
  backup: {
    about: "destroys a cluster after faults, and compares 200 points of its continuous backup",
    args: typescript("test/suites/backup/disaster-run.ts", ...server),
  },
  "prefix-limits": {
    about: "two runaway controllers under kube-apiserver, with and without limits; needs root",
    args: typescript("test/suites/prefix-limits/main.ts"),
    isolated: true,
  },
  "restore-prefix": {
    about: "brings a deleted namespace back under kube-apiserver; needs root",
    args: typescript("test/suites/backup/kubernetes-run.ts"),
    isolated: true,
  },
  tenants: {
    about: "follows docs/guides/many-control-planes.md with three kube-apiservers; needs root",
    args: typescript("test/suites/tenants/main.ts"),
    isolated: true,
  },
  helm: {
    about: "installs, upgrades, scales and destroys the Helm chart's cluster under load; needs root",
    args: typescript("test/suites/helm/main.ts"),
    isolated: true,
  },
  kubeadm: {
    about: "follows docs/guides/replacing-etcd.md on a kubeadm cluster; needs root",
    args: typescript("test/suites/kubeadm/main.ts"),
    isolated: true,
  },
  shipped: {
    about: "runs the release under systemd, Podman and a kubelet in a QEMU guest; needs root",
    args: typescript("test/suites/guest/shipped/main.ts"),
  },
});

if (isolated) {
  prepareModules();
  // The suite gets its own network, and all its processes end with it.
  const namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
  const { status, error } = spawnSync("unshare", [...namespaces, process.execPath, ...args, ...options], { stdio: "inherit" });
  if (error !== undefined) throw error;
  process.exitCode = status ?? 1;
} else {
  await runBuilt([...args, ...options]);
}
