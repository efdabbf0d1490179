/**
 * `npm run suite -- prefix-limits --kubernetes DIR [--seconds 600]`: under kube-apiserver, one
 * controller creates custom resources in a loop, and another rewrites one. With limits, only they
 * fail, and their objects can be deleted. Without limits, the same load raises NOSPACE.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { createClient } from "../../../src/client/index.ts";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { KubeApiServer } from "../../support/kube-apiserver.ts";
import { Loop } from "../../support/loop.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const { values } = parseArgs({ options: { kubernetes: { type: "string" }, seconds: { type: "string", default: "600" } } });
assert(values.kubernetes !== undefined, "--kubernetes must name a directory with kubectl and kube-apiserver");
const tools = resolve(values.kubernetes);
const durationMs = 1000 * Number(values.seconds);
assert(durationMs > 0, "--seconds must be a positive number");

const PATIENCE_MS = 300_000;
const QUOTA_BYTES = 24e6;
const LIMIT_BYTES = 2e6;
const OBJECT_BYTES = 80_000;
/** Kubernetes' default is five minutes. */
const COMPACTION_INTERVAL = "15s";
const GROUP = "example.com";
const CULPRITS = ["reports", "states"] as const;
const PODS = "/api/v1/namespaces/default/pods";
const LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";

type Culprit = (typeof CULPRITS)[number];

const pathOf = (plural: Culprit): string => `/apis/${GROUP}/v1/namespaces/default/${plural}`;
const prefixOf = (plural: Culprit): string => `/registry/${GROUP}/${plural}/`;
const payload = (): object => ({ data: randomBytes(OBJECT_BYTES / 2).toString("hex") });

function create(kube: KubeApiServer, plural: Culprit, name: string): Promise<string> {
  const metadata = { name, finalizers: [`${GROUP}/cleanup`] };
  return kube.send("POST", pathOf(plural), { apiVersion: `${GROUP}/v1`, kind: plural.toUpperCase(), metadata, ...payload() });
}

async function define(kube: KubeApiServer, plural: Culprit): Promise<void> {
  const schema = { openAPIV3Schema: { type: "object", properties: { data: { type: "string" } } } };
  const versions = [{ name: "v1", served: true, storage: true, schema }];
  await kube.send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
    metadata: { name: `${plural}.${GROUP}` },
    spec: { group: GROUP, scope: "Namespaced", names: { plural, kind: plural.toUpperCase() }, versions },
  });
  await eventually(`${plural} are served`, () => kube.send("GET", pathOf(plural)), PATIENCE_MS);
}

/** Deletes the objects with kubectl, and then removes their finalizers as their controller would. */
async function deleteAll(kube: KubeApiServer, plural: Culprit): Promise<true> {
  const names = (await kube.kubectl(`delete ${plural} --all --wait=false -o name`)).match(/(?<=\/).+/g) ?? [];
  for (const name of names) await kube.send("PATCH", `${pathOf(plural)}/${name}`, { metadata: { finalizers: null } });
  return true;
}

async function run(hasLimits: boolean): Promise<void> {
  await using cluster = new ProcessCluster({ kind: holdfastKind(SERVER), portBase: 2379, flags: [`--quota-backend-bytes=${QUOTA_BYTES}`] });
  await cluster.startAll();
  const { clientUrl } = cluster.first.spec;
  await using client = createClient({ endpoints: [clientUrl] });
  const { maintenance } = client;
  await using kube = new KubeApiServer(tools, cluster.directory);
  await kube.start(clientUrl, `--etcd-compaction-interval=${COMPACTION_INTERVAL} --disable-admission-plugins=ServiceAccount`);
  for (const plural of CULPRITS) {
    await define(kube, plural);
    if (hasLimits) await maintenance.setLimit(prefixOf(plural), { bytes: LIMIT_BYTES });
  }
  await create(kube, "states", "state");
  await kube.send("POST", LEASES, { metadata: { name: "node" } });

  await using pods = new Loop(async (round) => {
    await kube.send("POST", PODS, { metadata: { name: `pod-${round}` }, spec: { containers: [{ name: "web", image: "web" }] } });
    await kube.send("DELETE", `${PODS}/pod-${round}`);
  });
  await using leases = new Loop(() =>
    kube.send("PATCH", `${LEASES}/node`, { spec: { renewTime: new Date().toISOString().replace("Z", "000Z") } }),
  );
  await using creator = new Loop((round) => create(kube, "reports", `report-${round}`));
  await using rewriter = new Loop(() => kube.send("PATCH", `${pathOf("states")}/state`, payload()));

  if (!hasLimits) {
    const startedMs = performance.now();
    await eventually("a node lease cannot be renewed", () => leases.failures.some((text) => text.includes("space exceeded")), PATIENCE_MS);
    assert.equal((await maintenance.alarms()).length, 1);
    console.log(`without limits: NOSPACE after ${Math.round((performance.now() - startedMs) / 1000)} s`);
    return;
  }

  await sleep(durationMs);
  await eventually("both culprits reach their limit", () => creator.failures.length > 0 && rewriter.failures.length > 0, PATIENCE_MS);
  await Promise.all([creator[Symbol.asyncDispose](), rewriter[Symbol.asyncDispose]()]);
  for (const [plural, { successes, failures }] of [["reports", creator] as const, ["states", rewriter] as const]) {
    console.log(`${plural}: ${successes} written, ${failures.length} rejected, the last with ${failures.at(-1)?.trim()}`);
    for (const failure of failures) assert(failure.includes(`${prefixOf(plural)}\\" has reached its limit`), failure);
  }
  const metric = async (pattern: RegExp): Promise<number> => Number(pattern.exec(await (await fetch(`${clientUrl}/metrics`)).text())?.[1]);
  const rejections = await metric(/^grpc_server_handled_total\{(?=.*"FailedPrecondition")(?=.*"Txn").*\} (\d+)$/m);
  assert.equal(rejections, creator.failures.length + rewriter.failures.length, "the API server has retried a rejected write");

  await deleteAll(kube, "reports");
  // The loop may have used up its key's cleanup updates, and the next compaction grants new ones.
  const compacted = (): Promise<number> => metric(/^etcd_debugging_mvcc_compact_revision (\S+)$/m);
  const before = await compacted();
  await deleteAll(kube, "states").catch(async (error: Error) => {
    assert.match(error.message, /has reached its limit/);
    await eventually("the next compaction", async () => (await compacted()) > before, PATIENCE_MS);
    await deleteAll(kube, "states");
    console.log("the rewritten object was deleted after the next compaction");
  });
  for (const plural of CULPRITS) {
    const isEmpty = async (): Promise<boolean> => {
      const { total } = await maintenance.usage(prefixOf(plural));
      return total.keys === 0 && total.historyBytes < OBJECT_BYTES;
    };
    await eventually(`a compaction frees the space of ${plural}`, isEmpty, PATIENCE_MS);
    await create(kube, plural, "again");
  }
  assert.deepEqual([...pods.failures, ...leases.failures], []);
  assert.deepEqual(await maintenance.alarms(), []);
  console.log(`with limits: ${pods.successes} pods and ${leases.successes} lease renewals without a failure`);
}

prepareBuild();
execFileSync("ip", ["link", "set", "lo", "up"]);
await run(true);
await run(false);
// Every failure above throws.
console.log("2 passed, 0 failed");
