/** What operators do with the chart and the manifests. etcdctl only checks the results. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { connect, createServer } from "node:net";
import { join, resolve } from "node:path";
import { pipeline } from "node:stream";
import { parse } from "yaml";
import { S3_ENVIRONMENT } from "../../modules/continuous-backup/s3-stub.ts";
import { SEAWEEDFS, SEAWEEDFS_MISSING, startSeaweedfs } from "../../modules/continuous-backup/seaweedfs.ts";
import { ROOT } from "../../support/built.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { volumeOf } from "./container.ts";
import { GATEWAY, PATIENCE_MS } from "./control-plane.ts";
import { CHART, type Installation } from "./installation.ts";
import { Load } from "./load.ts";

export const RELEASED = resolve(process.env.HOLDFAST_RELEASED ?? ROOT);
export const RELEASED_IMAGE = "holdfast:0.3.0";
/** Helm, YAML, Kubernetes and shells each have a special meaning for some of it. */
const PASSWORD = `{{ .Release.Name }}: "ü" #'$(POD_NAME)$$\\`;
const LOSS_MAX_MS = 1000;
const BACKUP_PRECISION_MS = 2000;
const GET_SECRET = "get secret holdfast-cluster -o jsonpath={.data}";

/** Starts an S3 server. `backup` has the chart's values for it. */
async function startBucket(site: Installation, directory: string): Promise<AsyncDisposable & { backup: object }> {
  const s3 = await startSeaweedfs(SEAWEEDFS ?? assert.fail(SEAWEEDFS_MISSING), join(directory, `s3-${site.namespace}`));
  const port = Number(new URL(s3.endpoint).port);
  // The S3 server listens on loopback, which the pods cannot reach.
  createServer((socket) => pipeline(socket, connect(port, "127.0.0.1"), socket, () => undefined)).listen(port, GATEWAY);
  await site.createSecret("bucket", S3_ENVIRONMENT);
  const backup = { url: s3.url("chart").replace("127.0.0.1", GATEWAY), existingSecret: "bucket" };
  return { backup, [Symbol.asyncDispose]: async () => s3[Symbol.asyncDispose]() };
}

/** With a root password and a continuous backup, under load. */
async function lifecycle(site: Installation, directory: string): Promise<void> {
  await using bucket = await startBucket(site, directory);
  const { backup } = bucket;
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
  await site.runPrinted("recover");
  await site.settle(3);
  const lost = await load.lost();
  await load.stop();
  const lossMs = crashMs - Math.min(crashMs, ...lost);
  site.report(`delete all volumes; lost ${lost.length} writes, of the last ${lossMs.toFixed(0)} ms`);
  assert(lossMs <= LOSS_MAX_MS, "the backup lacked older writes");
  assert(Math.max(...lost) < deletedMs, "the restored cluster lost writes");
}

/** A single member with the default security, which grows, shrinks and is installed again. */
async function small(site: Installation, directory: string): Promise<void> {
  await site.deploy({ replicas: 1, snapshots: { enabled: true } });
  await site.settle(1);
  await site.ctl("put key kept");
  await site.ctl("doctor");
  assert(!(await fetch(`http://${site.addresses[0]}:2379/version`)).ok, "the client port serves plaintext");
  await site.runSnapshotJob();
  const secret = await site.kubectl(GET_SECRET);
  const rendered = await site.helm(`template holdfast ${CHART} --show-only=templates/secrets.yaml`);
  await assert.rejects(site.kubectl("apply -f -", rendered), /immutable/);
  // Helm takes the APIs from the server, so a copy of the chart looks for one that every cluster has.
  const [copy, helpers] = [join(directory, "openshift"), join(directory, "openshift/templates/_helpers.tpl")];
  cpSync(CHART, copy, { recursive: true });
  writeFileSync(helpers, readFileSync(helpers, "utf8").replace("security.openshift.io/v1", "apps/v1"));
  const onOpenShift = `template holdfast ${copy} --dry-run=server`;
  assert.match(await site.helm(onOpenShift), /runAsUser: 65532/, "a running release would get another user");
  assert.doesNotMatch(await site.helm(`${onOpenShift} --set=fullnameOverride=new`), /runAsUser/);
  site.report("installed; helm template cannot replace the secret");

  await site.deploy({ replicas: 3, auth: { rootPassword: "first" } });
  await site.settle(3);
  await site.deploy({ replicas: 1 });
  await site.settle(1);
  site.report("scaled to 3 with a password, and back to 1");

  // Helm 4's default wait can give up on a deletion that is still in progress. The legacy one polls.
  await site.helm("uninstall holdfast --cascade=foreground --wait=legacy");
  await site.deploy({ auth: { rootPassword: "second" } });
  await site.settle(3);
  assert.equal(await site.kubectl(GET_SECRET), secret);
  assert.equal(await site.ctl("--user=root:second get key"), "key\nkept\n");
  await assert.rejects(site.ctl("--user=root:first get key"), /authentication failed/);
  assert.equal(await site.kubectl("get jobs -o name"), "", "an installation on old volumes may start empty");
  await site.helm("uninstall holdfast");
  site.report("installed again on the old volumes, with another password");
}

/** Without a backup, all volumes are lost before the first upgrade. */
async function emptied(site: Installation): Promise<void> {
  await site.helm(`install holdfast ${CHART} --wait --wait-for-jobs`);
  await site.settle(3);
  await site.ctl("put key lost");
  // As its time to live would.
  await site.kubectl("delete job holdfast-init");
  await site.destroyVolumes(0, 1, 2);
  await site.runPrinted("init");
  await site.settle(3);
  assert.equal(await site.ctl("get key"), "");
  await site.helm("uninstall holdfast");
  site.report("started empty only after the printed command");
}

/** The second day: scaling, a rollback, and the guide's three recoveries. */
async function recovery(site: Installation, directory: string): Promise<void> {
  await using bucket = await startBucket(site, directory);
  let value = "installed";
  /** Checks that the cluster has kept the value, and accepts another one. */
  const step = async (name: string, replicas: number, action: Promise<unknown>): Promise<void> => {
    await action;
    await site.settle(replicas);
    assert.equal(await site.ctl("get key"), `key\n${value}\n`, name);
    value = name.replaceAll(" ", "-");
    await site.ctl(`put key ${value}`);
    site.report(name);
  };
  await site.deploy({ replicas: 1, backup: bucket.backup, snapshots: { enabled: true } });
  await site.settle(1);
  await site.ctl(`put key ${value}`);
  await site.runSnapshotJob();
  const [first = ""] = site.addresses;
  await step("scale to 3", 3, site.deploy({ replicas: 3 }));
  await step("scale to 5", 5, site.deploy({ replicas: 5 }));
  assert(site.addresses.includes(first), "scaling restarted the first pod");
  await step("upgrade and scale to 3", 3, site.deploy({ replicas: 3, image: { tag: "next" } }));
  // The image changes too, so Kubernetes stops all three pods together.
  await step("roll back to 1", 1, site.helm("rollback holdfast 1"));
  await step("scale to 3 again", 3, site.deploy({ replicas: 3 }));

  // The first pod is among the two, so the command must find the data elsewhere.
  await site.destroyVolumes(0, 1);
  await eventually("the command recovers", () => site.recover("Lost quorum or all volumes", "y\n"), PATIENCE_MS);
  await step("lose two volumes", 3, Promise.resolve());

  // The time must be clearly between the two writes.
  await sleep(BACKUP_PRECISION_MS);
  const time = new Date().toISOString();
  await sleep(BACKUP_PRECISION_MS);
  await site.ctl("del key");
  await step("restore a point in time", 3, site.recover("Restoring a point in time", "y\n", time));

  const volume = volumeOf(directory, await site.kubectl("get pvc holdfast-backup -o jsonpath={.metadata.uid}"));
  value = "installed";
  await step("restore a snapshot", 3, site.recover("Restoring a snapshot", readFileSync(join(volume, "holdfast.db"))));
  await site.helm("uninstall holdfast");
}

/** A running release of the last chart, whose values pin its image. */
async function upgrade(site: Installation): Promise<void> {
  const chart = join(RELEASED, CHART);
  const isFirstChart = !existsSync(join(chart, "templates/size.yaml"));
  const schemes = async (): Promise<string> => [...new Set((await site.ctl("member list")).match(/\w+(?=:\/\/\S+:2379)/g))].join();
  const clients = { plaintext: true, allowAnonymous: true };
  await site.deploy({ image: { tag: RELEASED_IMAGE.split(":")[1] }, clients, snapshots: { enabled: true } }, chart);
  await site.settle(3);
  await site.ctl("put key kept");
  const advertised = await schemes();
  if (isFirstChart) await assert.rejects(site.deploy({ replicas: 1 }), /upgrade to this chart first/);
  await site.deploy({});
  await site.settle(3);
  assert.equal(await schemes(), advertised);
  site.report("upgraded the chart, with the old image");

  await site.deploy({ image: { tag: "" }, clients: { advertisePlaintext: false } });
  await site.settle(3);
  assert.equal(await schemes(), "https");
  assert.equal(await site.ctl("get key"), "key\nkept\n");
  await site.runSnapshotJob();

  // Argo CD compares the claim templates as a whole, except for their status.
  const [wanted] = parse(await site.helm(`template holdfast ${CHART} --show-only=templates/members.yaml`)).spec.volumeClaimTemplates;
  const [stored] = JSON.parse(await site.kubectl("get statefulset holdfast -o jsonpath={.spec.volumeClaimTemplates}"));
  assert.deepEqual(stored, { ...wanted, status: stored.status });
  site.report("upgraded the image");

  await site.helm("rollback holdfast 1");
  await site.settle(3);
  assert.equal(await site.ctl("get key"), "key\nkept\n");
  await site.helm("uninstall holdfast");
  site.report("rolled the chart and the image back");
}

/** The manifests of 0.3.0, with a certificate as its manual asked for, and then today's. */
async function manifests(site: Installation): Promise<void> {
  for (const size of ["three", "five"]) {
    await site.kubectl(`create --dry-run=server --validate=strict --warnings-as-errors -k deploy/kubernetes/${size}`);
  }
  const authority = new TestAuthority();
  const [members, service] = [`*.holdfast.${site.namespace}.svc`, `holdfast-client.${site.namespace}.svc`];
  const { cert, key } = authority.issue({ commonName: "any name", hosts: [members, `${members}.cluster.local`, service] });
  await site.createSecret("holdfast-tls", { "ca.crt": authority.ca, "tls.crt": cert, "tls.key": key });
  const tls = "/etc/holdfast/tls";
  site.ctlFlags = [`--endpoints=https://${service}:2379`, `--cacert=${tls}/ca.crt`, `--cert=${tls}/tls.crt`, `--key=${tls}/tls.key`];
  await site.kubectl("apply -f test/suites/helm/released-manifests.yaml");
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
  emptied,
  upgrade,
  recovery,
  manifests,
};
