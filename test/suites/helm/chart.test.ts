/** What real helm renders from the chart. `npm run suite -- helm` runs the result. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { parseAllDocuments } from "yaml";
import { ROOT } from "../../support/built.ts";
import type { Metadata, Pod } from "./container.ts";

const TOOLS = process.env.HOLDFAST_KUBERNETES;
const PACKAGE_CHART = 'await (await import("./scripts/release/chart.mjs")).makeChart(process.argv[1])';
const CHART = join(ROOT, "deploy/helm/holdfast");

interface Rendered {
  readonly kind: string;
  readonly metadata: Metadata;
  readonly spec: { readonly template: Pod; readonly jobTemplate: Pick<Rendered, "spec"> };
}

beforeEach((context) => context.skip(TOOLS === undefined, "HOLDFAST_KUBERNETES does not name a directory with helm"));

function render(values: object, release = "shop", chart = CHART, ...flags: string[]): Rendered[] {
  const options = { input: JSON.stringify(values), encoding: "utf8", stdio: "pipe" } as const;
  const text = execFileSync(join(TOOLS ?? "", "helm"), ["template", release, chart, "--namespace=ns", "--values=-", ...flags], options);
  return parseAllDocuments(text, { version: "1.1" }).map((document) => {
    expect(document.errors).toEqual([]);
    return document.toJS();
  });
}

const ofKind = (objects: readonly Rendered[], wanted: string): Rendered[] => objects.filter(({ kind }) => kind === wanted);
const podOf = (objects: readonly Rendered[]): Pod | undefined => ofKind(objects, "StatefulSet")[0]?.spec.template;
const jobOf = (objects: readonly Rendered[]): Pod | undefined => ofKind(objects, "CronJob")[0]?.spec.jobTemplate.spec.template;

it("generates the committed plain manifests", () => {
  execFileSync(process.execPath, ["scripts/gen-manifests.ts", "--check"], { cwd: ROOT, stdio: "pipe" });
});

it("renders the same objects each time with existing secrets", () => {
  const values = { clusterSecret: { existingSecret: "mine" }, auth: { existingSecret: "mine" }, clients: { plaintext: true } };
  const objects = render(values);
  expect(render(values)).toEqual(objects);
  expect(ofKind(objects, "Secret")).toEqual([]);
});

it.each([{}, { backup: { url: "s3://bucket" } }])("with %j, gives Argo CD no job that would let each sync start empty", (values) => {
  expect(ofKind(render(values), "Job")).toEqual([]);
});

it("accepts the autoRestore that --reuse-values keeps in a release without a backup", () => {
  expect(podOf(render({ backup: { autoRestore: true } }))).toEqual(podOf(render({})));
});

it.each(['{{ fail "x" }}: #\n---\n"ü\\', "$(POD_NAME)$$", "0123", "no"])("keeps %j as text", (text) => {
  const objects = render({
    auth: { rootPassword: text },
    backup: { url: `s3://${text.replaceAll("\n", "")}` },
    podAnnotations: { text },
    extraArgs: [text],
  });
  const escaped = text.split("$").join("$$");
  const pod = podOf(objects);
  expect(pod?.metadata).toMatchObject({ annotations: { text } });
  expect(pod?.spec.containers[0].args.at(-1)).toBe(escaped);
  expect(pod?.spec.containers[0].env).toContainEqual({ name: "ETCD_BACKUP_URL", value: `s3://${escaped.replaceAll("\n", "")}` });
  expect(ofKind(objects, "Secret")[1]).toMatchObject({ data: { "root-password": Buffer.from(text).toString("base64") } });
});

it.each<[object, string]>([
  [{ replicaCount: 3 }, "replicaCount"],
  [{ replicas: -1 }, "replicas"],
  [{ auth: { rootPassword: 123 } }, "rootPassword"],
  [{ auth: { rootPassword: "ü".repeat(37) } }, "at most 72 bytes"],
  [{ auth: { rootPassword: "a", existingSecret: "b" } }, "not both"],
  [{ clients: { plaintext: true } }, "clients.allowAnonymous"],
  [{ tls: { existingSecret: "a" }, clusterSecret: { existingSecret: "b" } }, "only one of"],
  [{ backup: { url: "file:///backup" } }, "needs a volume"],
  [{ backup: { existingSecret: "bucket" } }, "without backup.url"],
  [{ backup: { url: "", existingSecret: "bucket" } }, "set backup.url to none"],
  [{ backup: { url: "s3://bucket", autoRestore: false } }, "backup.autoRestore was removed"],
  [{ backup: { url: "s3://bucket", autoRestore: true } }, "--set backup.autoRestore=null"],
  [{ podLabels: { app: "a" } }, "selects the members"],
  [{ snapshots: { podLabels: { app: "a" } } }, "selects the members"],
  [{ extraArgs: ["--force-new-cluster"] }, "etcdutl recover"],
  [{ replicas: 2, extraArgs: ["-force-new-cluster=1"] }, "etcdutl recover"],
  [{ extraEnv: [{ name: "ETCD_FORCE_NEW_CLUSTER", value: "true" }] }, "etcdutl recover"],
])("rejects %j", (values, words) => {
  expect(() => render(values)).toThrow(words);
});

it.each([{ replicas: 1, extraArgs: ["--force-new-cluster"] }, { extraArgs: ["--force-new-cluster=false"] }])("accepts %j", (values) => {
  expect(podOf(render(values))?.spec.containers[0].args.at(-1)).toBe(values.extraArgs[0]);
});

it.each([
  [1, 1, "true"],
  [2, 2, "true"],
  [5, 3, "false"],
])("keeps the pod template for %i replicas, with %i founders", (replicas, count, shrinks) => {
  const objects = render({ replicas });
  expect(podOf(objects)).toEqual(podOf(render({})));
  const founders = Array.from({ length: count }, (_, at) => `https://shop-holdfast-${at}.shop-holdfast.ns.svc:2380`).join();
  expect(ofKind(objects, "ConfigMap")).toMatchObject([{ data: { founders, "shrink-on-close": shrinks } }]);
});

it.each([
  [{ plaintext: true }, "http", "https"],
  [{ plaintext: true, advertisePlaintext: true }, "http", "http"],
  [{ advertisePlaintext: true }, "https", "https"],
])("with the clients %j, listens on %s and advertises %s", (clients, listens, advertises) => {
  const args = podOf(render({ clients: { ...clients, allowAnonymous: true } }))?.spec.containers[0].args.join(" ");
  expect(args).toContain(`--listen-client-urls=${listens}://`);
  expect(args).toContain(`--advertise-client-urls=${advertises}://`);
});

it("gives the snapshot job a member's resources and a sidecar that ends, unless it has its own settings", () => {
  const [resources, small] = [{ requests: { cpu: "1", memory: "1Gi" }, limits: { cpu: "2", memory: "1Gi" } }, { limits: { cpu: "1" } }];
  const native = "sidecar.istio.io/nativeSidecar";
  expect(jobOf(render({ resources, snapshots: { enabled: true } }))).toMatchObject({
    metadata: { annotations: { [native]: "true" } },
    spec: { containers: [{ resources, workingDir: "/backup" }] },
  });
  const snapshots = { enabled: true, resources: small, podLabels: { a: "b" }, podAnnotations: { [native]: "false" } };
  expect(jobOf(render({ resources, snapshots }))).toMatchObject({
    metadata: { labels: { a: "b" }, annotations: { [native]: "false" } },
    spec: { containers: [{ resources: small }] },
  });
});

it.each<[string, object, object]>([
  ["security.openshift.io/v1", {}, {}],
  ["security.openshift.io/v1", { podSecurityContext: { runAsUser: 1000810000 } }, { runAsUser: 1000810000 }],
  ["security.openshift.io/v1", { adaptToOpenShift: false }, { runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532 }],
  ["other.test/v1", {}, { runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532 }],
])("with the API %s and %j, sets the IDs %j", (api, values, ids) => {
  const objects = render({ ...values, snapshots: { enabled: true } }, "shop", CHART, `--api-versions=${api}`);
  const expected = { runAsNonRoot: true, fsGroupChangePolicy: "OnRootMismatch", seccompProfile: { type: "RuntimeDefault" }, ...ids };
  expect([podOf(objects), jobOf(objects)].map((pod) => pod?.spec.securityContext)).toEqual([expected, expected]);
});

it("passes the optional values to their objects", () => {
  const placement = { nodeSelector: { disk: "ssd" }, tolerations: [{ operator: "Exists" }], priorityClassName: "high" };
  const digest = `sha256:${"0".repeat(64)}`;
  const objects = render({
    ...placement,
    image: { repository: "registry/holdfast", digest, pullPolicy: "Never", pullSecrets: ["pull"] },
    storage: { size: "1Gi", className: "-" },
    spreading: "required",
    tls: { certManager: { issuerRef: { name: "ca" } } },
    clients: { plaintext: true, allowAnonymous: true },
    monitoring: { podMonitor: true, labels: { release: "prometheus" } },
    serviceAccountAnnotations: { role: "backup" },
    backup: { url: "file:///shared/backup" },
    extraVolumes: [{ name: "shared" }],
    extraVolumeMounts: [{ name: "shared", mountPath: "/shared" }],
  });
  const secret = { secretName: "shop-holdfast-tls" };
  expect(podOf(objects)?.spec).toMatchObject({
    ...placement,
    imagePullSecrets: [{ name: "pull" }],
    affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: "kubernetes.io/hostname" }] } },
    containers: [{ image: `registry/holdfast@${digest}`, imagePullPolicy: "Never", volumeMounts: [{}, {}, { name: "shared" }] }],
    volumes: [{ secret }, { name: "shared" }],
  });
  expect(Object.fromEntries(objects.map((object) => [object.kind, object]))).toMatchObject({
    StatefulSet: { spec: { volumeClaimTemplates: [{ spec: { storageClassName: "", resources: { requests: { storage: "1Gi" } } } }] } },
    Certificate: { spec: { ...secret, issuerRef: { name: "ca" }, dnsNames: expect.arrayContaining(["*.shop-holdfast.ns.svc"]) } },
    PodMonitor: { metadata: { labels: { release: "prometheus" } }, spec: { selector: { matchLabels: { app: "shop-holdfast" } } } },
    ServiceAccount: { metadata: { annotations: { role: "backup" } } },
  });
});

it("works twice as a packaged subchart, with aliases, conditions, globals and the longest release name", () => {
  const parent = mkdtempSync(join(tmpdir(), "holdfast-parent-"));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  mkdirSync(join(parent, "charts"));
  execFileSync(process.execPath, ["--input-type=module", "-e", PACKAGE_CHART, join(parent, "charts/holdfast.tgz")], { cwd: ROOT });
  const dependencies = ["etcd", "eventStore"].map((alias) => ({ name: "holdfast", version: "*", alias, condition: `${alias}.enabled` }));
  writeFileSync(join(parent, "Chart.yaml"), JSON.stringify({ apiVersion: "v2", name: "parent", version: "1.0.0", dependencies }));
  const objects = render(
    { global: { any: 1 }, etcd: { enabled: true, replicas: 5, snapshots: { enabled: true } } },
    "a".repeat(53),
    parent,
  );
  expect(ofKind(objects, "StatefulSet")).toMatchObject([{ spec: { replicas: 5 } }, { spec: { replicas: 3 } }]);
  expect(new Set(objects.map(({ kind, metadata }) => kind + metadata.name)).size).toBe(objects.length);
  expect(ofKind(objects, "CronJob")[0]?.metadata.name).toMatch(/^[a-z0-9-]{1,52}$/);
});

it("accepts null for optional lists and maps", () => {
  const names = ["podLabels", "podAnnotations", "nodeSelector", "tolerations", "extraArgs", "extraEnv", "extraEnvFrom", "extraVolumes"];
  const nulls = { ...Object.fromEntries(names.map((name) => [name, null])), image: { pullSecrets: null } };
  expect(podOf(render(nulls))).toEqual(podOf(render({})));
});

it("gives Services valid names when the release name begins with a digit", () => {
  expect(ofKind(render({}, "1shop"), "Service").map(({ metadata }) => metadata.name)).toEqual([
    "r1shop-holdfast",
    "r1shop-holdfast-client",
  ]);
});

it.each(["team/holdfast", "registry.test:5000/team/holdfast"])(
  "pulls %s from the global registry, with the global secrets",
  (repository) => {
    const global = { imageRegistry: "mirror.test", imagePullSecrets: ["b", { name: "c" }] };
    expect(podOf(render({ global, image: { repository, tag: "1", pullSecrets: ["a"] } }))?.spec).toMatchObject({
      imagePullSecrets: [{ name: "a" }, { name: "b" }, { name: "c" }],
      containers: [{ image: "mirror.test/team/holdfast:1" }],
    });
  },
);
