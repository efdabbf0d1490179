/** What operators do with the chart and the manifests. etcdctl only checks the results. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:https";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { S3_ENVIRONMENT } from "../continuous-backup/s3-stub.ts";
import { SEAWEEDFS, SEAWEEDFS_MISSING, startSeaweedfs } from "../continuous-backup/seaweedfs.ts";
import { TestAuthority } from "../support/certificates.ts";
import { GATEWAY } from "./control-plane.ts";
import { CHART, type Installation } from "./installation.ts";
import { Load } from "./load.ts";

export const RELEASED_IMAGE = "holdfast:0.3.0";
/** Helm, YAML, Kubernetes and shells each have a special meaning for some of it. */
const PASSWORD = `{{ .Release.Name }}: "ü" #'$(POD_NAME)$$\\`;
const LOSS_MAX_MS = 1000;
const GET_SECRET = "get secret holdfast-cluster -o jsonpath={.data}";

/** With a root password and a continuous backup, under load. */
async function lifecycle(site: Installation, directory: string): Promise<void> {
  await using s3 = await startSeaweedfs(SEAWEEDFS ?? assert.fail(SEAWEEDFS_MISSING), join(directory, "s3"));
  const port = Number(new URL(s3.endpoint).port);
  // The S3 server listens on loopback, which the pods cannot reach.
  createServer((socket) => pipeline(socket, connect(port, "127.0.0.1"), socket, () => undefined)).listen(port, GATEWAY);
  await site.createSecret("bucket", S3_ENVIRONMENT);
  const backup = { url: s3.url("chart").replace("127.0.0.1", GATEWAY), existingSecret: "bucket" };
  const load = new Load(() => site.addresses, PASSWORD);
  const step = async (name: string, replicas: number, action: Promise<void>): Promise<void> => {
    await action;
    await site.settle(replicas);
    assert.deepEqual(await load.lost(), [], `${name} lost writes`);
    site.report(`${name}; so far ${load.acknowledged.size} writes, none lost; failed requests: ${JSON.stringify(load.failures.splice(0))}`);
  };

  await step("install", 3, site.deploy({ auth: { rootPassword: PASSWORD }, clients: { plaintext: true }, backup }));
  const [secret, installed] = [await site.kubectl(GET_SECRET), site.addresses];
  await step("upgrade", 3, site.deploy({ image: { tag: "next" } }));
  const upgraded = site.addresses;
  assert(!upgraded.some((address) => installed.includes(address)), "the upgrade left a pod out");
  await step("scale to 5", 5, site.deploy({ replicas: 5 }));
  await step("scale to 3", 3, site.deploy({ replicas: 3 }));
  assert.deepEqual(site.addresses, upgraded, "scaling restarted a pod");
  assert.equal(await site.kubectl(GET_SECRET), secret);
  await site.kubectl("wait pdb/holdfast --for=jsonpath={.status.disruptionsAllowed}=1");
  await step("delete a volume", 3, site.destroyVolumes(0));

  await site.kubectl("delete pvc data-holdfast-3 data-holdfast-4");
  const crashMs = performance.now();
  await site.destroyVolumes(0, 1, 2);
  const deletedMs = performance.now();
  await site.settle(3);
  const lost = await load.lost();
  await load.stop();
  const lossMs = crashMs - Math.min(crashMs, ...lost);
  site.report(`delete all volumes; lost ${lost.length} writes, of the last ${lossMs.toFixed(0)} ms`);
  assert(lossMs <= LOSS_MAX_MS, "the backup lacked older writes");
  assert(Math.max(...lost) < deletedMs, "the restored cluster lost writes");
}

/** A single member with the default security, which grows, shrinks and is installed again. */
async function small(site: Installation): Promise<void> {
  await site.deploy({ replicas: 1, snapshots: { enabled: true } });
  await site.settle(1);
  await site.ctl("put key kept");
  await site.ctl("doctor");
  assert(!(await fetch(`http://${site.addresses[0]}:2379/version`)).ok, "the client port serves plaintext");
  await site.runSnapshotJob();
  const secret = await site.kubectl(GET_SECRET);
  const rendered = await site.helm(`template holdfast ${CHART} --show-only=templates/secrets.yaml`);
  await assert.rejects(site.kubectl("apply -f -", rendered), /immutable/);
  site.report("installed; helm template cannot replace the secret");

  await site.deploy({ replicas: 3, auth: { rootPassword: "first" } });
  await site.settle(3);
  await assert.rejects(site.deploy({ replicas: 1 }), /first run "kubectl scale/);
  await site.kubectl("scale statefulset holdfast --replicas=1");
  await site.settle(1);
  await site.deploy({ replicas: 1 });
  await site.settle(1);
  site.report("scaled to 3 with a password, and back to 1");

  await site.helm("uninstall holdfast --cascade=foreground --wait");
  await site.deploy({ auth: { rootPassword: "second" } });
  await site.settle(3);
  assert.equal(await site.kubectl(GET_SECRET), secret);
  assert.equal(await site.ctl("--user=root:second get key"), "key\nkept\n");
  await assert.rejects(site.ctl("--user=root:first get key"), /authentication failed/);
  await site.helm("uninstall holdfast");
  site.report("installed again on the old volumes, with another password");
}

/** The manifests of 0.3.0, with a certificate as its manual asked for, and then today's. */
async function manifests(site: Installation): Promise<void> {
  const authority = new TestAuthority();
  const [members, service] = [`*.holdfast.${site.namespace}.svc`, `holdfast-client.${site.namespace}.svc`];
  const { cert, key } = authority.issue({ commonName: "any name", hosts: [members, `${members}.cluster.local`, service] });
  await site.createSecret("holdfast-tls", { "ca.crt": authority.ca, "tls.crt": cert, "tls.key": key });
  const tls = "/etc/holdfast/tls";
  site.ctlFlags = [`--endpoints=https://${service}:2379`, `--cacert=${tls}/ca.crt`, `--cert=${tls}/tls.crt`, `--key=${tls}/tls.key`];
  await site.kubectl("apply -f test/helm/released-manifests.yaml");
  await site.settle(3);
  await site.ctl("put key kept");
  await site.kubectl("apply -k deploy/kubernetes/three");
  await site.settle(3);
  assert.equal(await site.ctl("get key"), "key\nkept\n");
  await site.runSnapshotJob();

  // Both certificates name the caller's address, so only the allowed host name can reject one.
  const atPeerPort = async (...hosts: string[]): Promise<number> => {
    const identity = { ...authority.issue({ hosts: [GATEWAY, ...hosts] }), ca: authority.ca, servername: service };
    const [response] = await once(get(`https://${site.addresses[0]}:2380/version`, identity), "response");
    return response.statusCode;
  };
  assert.equal(await atPeerPort(members), 200);
  assert.notEqual(await atPeerPort(), 200);
  await site.kubectl("delete statefulset holdfast");
  site.report("upgraded from 0.3.0 with kubectl apply");
}

export const SCENARIOS: Readonly<Record<string, (site: Installation, directory: string) => Promise<void>>> = {
  lifecycle,
  small,
  manifests,
};
