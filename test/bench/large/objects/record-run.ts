/**
 * Records `sample.bin`: sends pods, a node lease and events to a real kube-apiserver, and reads the
 * bytes that it stored in etcd. Run it in a network namespace of its own:
 *
 *     unshare --net sh -c 'ip link set lo up &&
 *       node test/bench/large/objects/record-run.ts KUBE_APISERVER ETCD'
 */
import assert from "node:assert/strict";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { freePorts } from "../../../support/free-ports.ts";
import { ProcessCluster } from "../../../support/process-cluster.ts";
import { etcdKind, ServerProcess } from "../../../support/server-process.ts";
import { eventually } from "../../../support/waiting.ts";
import { Manifests, type StoredContainer } from "./manifests.ts";
import { type Recorded, writeSample } from "./sample.ts";

const WORKLOAD_SHAPES = 64;

interface Stored {
  readonly gitVersion: string;
  readonly metadata: { readonly name: string; readonly uid: string };
  readonly spec: { readonly containers: StoredContainer[] };
}

const [apiServerProgram, etcdProgram] = process.argv.slice(2);
assert(apiServerProgram !== undefined && etcdProgram !== undefined, "name the kube-apiserver and etcd programs");
const portBase = await freePorts(3);
const port = portBase + 2;
const etcd = new ProcessCluster({ kind: etcdKind(etcdProgram), portBase });
const file = (name: string): string => join(etcd.directory, name);
const token = randomUUID();

function startApiServer(program: string): ServerProcess {
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  writeFileSync(file("sa.key"), privateKey.export({ type: "pkcs1", format: "pem" }));
  writeFileSync(file("tokens.csv"), `${token},recorder,1,system:masters\n`);
  const flags = [
    ...[`--etcd-servers=${etcd.first.spec.clientUrl}`, `--cert-dir=${etcd.directory}`, `--secure-port=${port}`],
    ...["--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"],
    ...[`--service-account-key-file=${file("sa.key")}`, `--service-account-signing-key-file=${file("sa.key")}`],
    ...["--service-account-issuer=recorder", `--token-auth-file=${file("tokens.csv")}`],
  ];
  return new ServerProcess({ name: "kube-apiserver", command: [program] }, flags, file("apiserver.log"));
}

/** The API server names the field manager after the user agent. */
async function send(method: string, path: string, body?: object, manager = "kubelet"): Promise<Stored> {
  const type = method === "PATCH" ? "application/merge-patch+json" : "application/json";
  const headers = { authorization: `Bearer ${token}`, "content-type": type, "user-agent": manager };
  const call = request({ host: "127.0.0.1", port, method, path, headers, ca: readFileSync(file("apiserver.crt")) });
  const [response] = (await once(call.end(JSON.stringify(body)), "response")) as [IncomingMessage];
  const content = await text(response);
  assert((response.statusCode ?? 500) < 300, `${method} ${path}: ${content}`);
  return JSON.parse(content) as Stored;
}

async function read(key: string, { variables }: Manifests): Promise<Recorded> {
  const { kvs } = JSON.parse(await etcd.call(etcd.first, "/v3/kv/range", { key: btoa(key) })) as { kvs: [{ value: string }] };
  return { key, value: atob(kvs[0].value), variables: [...variables] };
}

async function recordWorkload(manifests: Manifests, number: number): Promise<{ pod: [Recorded, Recorded]; event: Recorded }> {
  const { namespace, podName, nodeName } = manifests;
  const base = `/api/v1/namespaces/${namespace}`;
  await send("POST", "/api/v1/namespaces", { metadata: { name: namespace } });
  await send("POST", `${base}/serviceaccounts`, { metadata: { name: "default" } });
  const stored = await send("POST", `${base}/pods`, manifests.pod(), "kube-controller-manager");
  manifests.declare(stored.metadata.uid, "pod", "hex");
  manifests.declare(/kube-api-access-(\w+)/.exec(JSON.stringify(stored))?.[1] as string, "pod", "suffix");
  const binding = { metadata: { name: podName }, target: { kind: "Node", name: nodeName } };
  await send("POST", `${base}/pods/${podName}/binding`, binding, "kube-scheduler");
  const report = async (isRunning: boolean): Promise<Recorded> => {
    await send("PATCH", `${base}/pods/${podName}/status`, manifests.status(stored.spec.containers, isRunning));
    return read(`/registry/pods/${namespace}/${podName}`, manifests);
  };
  const pod: [Recorded, Recorded] = [await report(false), await report(true)];
  const { metadata } = await send("POST", `${base}/events`, manifests.event(number, stored.metadata.uid));
  manifests.declare(metadata.uid, "write", "hex");
  return { pod, event: await read(`/registry/events/${namespace}/${metadata.name}`, manifests) };
}

async function recordLease(manifests: Manifests): Promise<Recorded> {
  const path = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
  const { metadata } = await send("POST", path, manifests.lease());
  manifests.declare(metadata.uid, "node", "hex");
  return read(`/registry/leases/kube-node-lease/${metadata.name}`, manifests);
}

await etcd.startAll();
const apiServer = startApiServer(apiServerProgram);
try {
  await eventually("the API server is ready", () => send("GET", "/api/v1/namespaces/kube-node-lease"));
  const workloads = [];
  for (let shape = 0; shape < WORKLOAD_SHAPES; shape += 1) workloads.push(await recordWorkload(new Manifests(shape), shape));
  writeSample({
    kubernetes: (await send("GET", "/version")).gitVersion,
    recordedAt: Math.floor(Date.now() / 1000),
    pods: workloads.map(({ pod }) => pod),
    lease: await recordLease(new Manifests(WORKLOAD_SHAPES)),
    events: workloads.map(({ event }) => event),
  });
} catch (error) {
  console.error(apiServer.output().slice(-2000));
  throw error;
} finally {
  await apiServer.kill();
  await etcd.close();
}
