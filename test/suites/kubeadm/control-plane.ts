/**
 * Three etcd members with kubeadm's certificates and manifests, filled with data. The manifests
 * choose the flags, so `ProcessCluster` cannot start them.
 */
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { stringify } from "yaml";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { eventually } from "../../support/waiting.ts";
import type { Host } from "./host.ts";
import { StaticPod } from "./static-pod.ts";

const PKI = "/etc/kubernetes/pki";
const SHARED_FILES = [...["ca", "front-proxy-ca", "etcd/ca"].flatMap((name) => [`${name}.crt`, `${name}.key`]), "sa.key", "sa.pub"];
const VALUE_BYTES = 20_000;
const WRITERS = 16;

/** etcd's own etcdctl, connected to the local member. */
export function etcdctlOf(etcdDirectory: string): string {
  const client = `${PKI}/etcd/healthcheck-client`;
  return `${etcdDirectory}/etcdctl --endpoints https://127.0.0.1:2379 --cacert ${PKI}/etcd/ca.crt --cert ${client}.crt --key ${client}.key`;
}

/**
 * The first host founds the cluster. The others join as learners and are promoted, as by `kubeadm
 * join`.
 */
export async function startEtcdCluster(hosts: readonly [Host, ...Host[]], etcdDirectory: string): Promise<void> {
  const [first] = hosts;
  const etcdctl = etcdctlOf(etcdDirectory);
  for (const [index, host] of hosts.entries()) {
    let learner: string | undefined;
    if (host !== first) {
      mkdirSync(host.file(`${PKI}/etcd`), { recursive: true });
      for (const name of SHARED_FILES) writeFileSync(host.file(`${PKI}/${name}`), first.read(`${PKI}/${name}`));
      const add = `${etcdctl} member add ${host.name} --learner --peer-urls https://${host.address}:2380`;
      learner = await eventually("a learner is added", async () => /^Member +(\w+) added/.exec(await first.run(add))?.[1]);
    }
    writeFileSync(
      host.file("/etc/kubeadm.yaml"),
      kubeadmConfig(host, hosts.slice(0, index + 1), await host.run("kubeadm version -o short")),
    );
    for (const phase of ["certs all", "etcd local"]) await host.run(`kubeadm init phase ${phase} --config /etc/kubeadm.yaml`);
    new StaticPod(host, "etcd", `${etcdDirectory}/etcd`);
    if (learner !== undefined) await eventually("the learner is promoted", () => first.run(`${etcdctl} member promote ${learner}`));
    await eventually("the member is healthy", () => host.run(`${etcdctl} endpoint health`));
  }
}

function kubeadmConfig(host: Host, members: readonly Host[], version: string): string {
  const apiVersion = "kubeadm.k8s.io/v1beta4";
  const flags = {
    "initial-cluster": members.map(({ name, address }) => `${name}=https://${address}:2380`).join(","),
    ...(members.length > 1 ? { "initial-cluster-state": "existing" } : {}),
    // The default of 2 GiB would be exceeded.
    "quota-backend-bytes": String(8 * 2 ** 30),
  };
  const nodeRegistration = { name: host.name, criSocket: "unix:///none" };
  const etcd = { local: { extraArgs: Object.entries(flags).map(([name, value]) => ({ name, value })) } };
  return [
    { apiVersion, kind: "InitConfiguration", localAPIEndpoint: { advertiseAddress: host.address }, nodeRegistration },
    { apiVersion, kind: "ClusterConfiguration", kubernetesVersion: /v\d+\.\d+\.\d+/.exec(version)?.[0], etcd },
  ]
    .map((document) => stringify(document))
    .join("---\n");
}

/** Writes random values outside /registry, so that the API server need not hold them in memory. */
export async function fill(host: Host, megabytes: number): Promise<void> {
  const read = (name: string): string => host.read(`${PKI}/etcd/${name}`);
  const tls = { ca: read("ca.crt"), cert: read("healthcheck-client.crt"), key: read("healthcheck-client.key") };
  await using client = createClient({ endpoints: [`https://${host.address}:2379`], transport: grpc(), tls });
  let left = Math.ceil((megabytes * 1e6) / VALUE_BYTES);
  const write = async (): Promise<void> => {
    while (left > 0) {
      left -= 1;
      const key = `/filler/${left}`;
      await eventually("a put succeeds", () => client.put(key, randomBytes(VALUE_BYTES)).then(() => true));
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
}
