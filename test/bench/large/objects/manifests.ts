/** What controllers and kubelets send to the API server, with placeholders for the varying text. */
import { type Random, seededRandom } from "../../../../src/base/random.ts";
import type { Scope, Style, Variable } from "./sample.ts";

const SETTINGS = `LOG_LEVEL=info LOG_FORMAT=json TZ=UTC GOMEMLIMIT=900MiB NODE_ENV=production
  JAVA_TOOL_OPTIONS=-XX:MaxRAMPercentage=75.0 SPRING_PROFILES_ACTIVE=prod,kubernetes
  PYTHONUNBUFFERED=1 OTEL_TRACES_SAMPLER=parentbased_traceidratio OTEL_PROPAGATORS=tracecontext,b3
  OTEL_EXPORTER_OTLP_ENDPOINT=http://otel-collector.observability:4317 AWS_REGION=eu-west-1
  AWS_STS_REGIONAL_ENDPOINTS=regional DD_LOGS_INJECTION=true KAFKA_SECURITY_PROTOCOL=SASL_SSL
  NO_PROXY=localhost,.svc,.cluster.local SSL_CERT_DIR=/etc/ssl/certs RAILS_MAX_THREADS=16
  PGSSLMODE=verify-full GRPC_DNS_RESOLVER=native MALLOC_ARENA_MAX=2 RUST_BACKTRACE=1`.split(/\s+/);
const FIELDS = { POD_NAME: "metadata.name", POD_IP: "status.podIP", NODE_NAME: "spec.nodeName" };
const SIDECARS = ["istio-proxy", "fluent-bit", "vault-agent", "cloud-sql-proxy", "oauth2-proxy"];
const CONDITIONS = "PodReadyToStartContainers Initialized Ready ContainersReady PodScheduled";

/** One pod of one workload on one node. The seed decides the shape of the workload. */
export class Manifests {
  readonly variables: Variable[] = [];
  readonly namespace: string;
  readonly podName: string;
  readonly nodeName: string;
  readonly #random: Random;
  readonly #app: string;
  readonly #hash: string;
  readonly #hostIp: string;
  readonly #podIp: string;
  readonly #images = new Map<string, { image: string; imageID: string }>();

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    this.namespace = `${this.#word()}-${this.#pick(["prod", "staging", "batch"])}`;
    this.#app = `${this.#word()}-${this.#word()}`;
    this.#hash = this.#variable("workload", "suffix", 10);
    this.podName = `${this.#app}-${this.#hash}-${this.#variable("pod", "serial", 5)}`;
    const pool = this.#variable("node", "hex", 8);
    this.nodeName = `prod-pool-${pool}-${this.#variable("node", "serial", 5)}`;
    this.#hostIp = `10.${this.#address("node")}`;
    this.#podIp = `100.${this.#address("pod")}`;
  }

  /** Declares text that the API server chose, such as a UID. */
  declare(text: string, scope: Scope, style: Style): string {
    this.variables.push({ text, scope, style });
    return text;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  #some<T>(choices: readonly T[], percent: number): T[] {
    return choices.filter(() => this.#random.below(100) < percent);
  }

  #times<T>(least: number, most: number, make: () => T): T[] {
    return Array.from({ length: least + this.#random.below(most - least + 1) }, make);
  }

  #characters(alphabet: string, length: number): string {
    return Array.from({ length }, () => this.#pick([...alphabet])).join("");
  }

  #variable(scope: Scope, style: Style, length: number): string {
    const text = this.#characters(style === "hex" ? "0123456789abcdef" : "bcdfghjkmqvwxz", length);
    return this.declare(style === "upper-word" ? text.toUpperCase() : text, scope, style);
  }

  #word(style: Style = "word"): string {
    return this.#variable("workload", style, 5 + this.#random.below(4));
  }

  #address(scope: Scope): string {
    return this.declare([2, 2, 2].map((n) => this.#characters("123456789", n)).join("."), scope, "digits");
  }

  #uid(scope: Scope): string {
    const parts = [8, 4, 4, 4, 12].map((length) => this.#characters("0123456789abcdef", length));
    return this.declare(parts.join("-"), scope, "hex");
  }

  #ownSetting(): object {
    const name = `${this.#word("upper-word")}_${this.#word("upper-word")}`;
    return this.#pick([
      () => ({ name: `${name}_URL`, value: `http://${this.#word()}.${this.#word()}.svc.cluster.local:8080` }),
      () => ({ name: `${name}_ENABLED`, value: this.#pick(["true", "false"]) }),
      () => ({ name: `${name}_TIMEOUT_MS`, value: `${50 * (1 + this.#random.below(200))}` }),
      () => ({ name: `${name}_CLIENT_ID`, value: this.#uid("workload") }),
      () => ({ name: `${name}_TOKEN`, valueFrom: { secretKeyRef: { name: this.#app, key: this.#word() } } }),
    ])();
  }

  #container(name: string, volumes: readonly string[]): object {
    const isMain = name === this.#app;
    const repository = `registry.example.com/${isMain ? this.namespace : "platform"}/${name}`;
    const image = `${repository}:${this.#variable("workload", "hex", this.#pick([7, 12, 40]))}`;
    this.#images.set(name, { image, imageID: `${repository}@sha256:${this.#variable("workload", "hex", 64)}` });
    const port = 3000 + this.#random.below(12_000);
    const probes = this.#some(["livenessProbe", "readinessProbe", "startupProbe"], isMain ? 75 : 25);
    const probe = (): object => ({
      httpGet: { path: this.#pick(["/healthz", "/ready", "/actuator/health", "/-/ping"]), port },
      periodSeconds: 5 + this.#random.below(25),
    });
    const memory = `${64 * (1 + this.#random.below(32))}Mi`;
    return {
      name,
      image,
      args: this.#times(0, 4, () => `--${this.#word()}-${this.#word()}=${this.#random.below(1000)}`),
      ports: [{ name: `${this.#pick(["http", "grpc", "admin"])}-${port}`, containerPort: port }],
      env: [
        ...this.#some(Object.entries(FIELDS), 50).map(([name, fieldPath]) => ({ name, valueFrom: { fieldRef: { fieldPath } } })),
        ...this.#some(SETTINGS, isMain ? 25 : 8).map((text) => ({ name: text.split("=")[0], value: text.slice(text.indexOf("=") + 1) })),
        ...this.#times(isMain ? 3 : 0, isMain ? 16 : 3, () => this.#ownSetting()),
      ],
      resources: { requests: { cpu: `${50 * (1 + this.#random.below(30))}m`, memory }, limits: { memory } },
      volumeMounts: this.#some(volumes, isMain ? 100 : 30).map((volume) => ({ name: volume, mountPath: `/etc/${volume}` })),
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } },
      ...Object.fromEntries(probes.map((kind) => [kind, probe()])),
    };
  }

  /** As the ReplicaSet controller creates it. */
  pod(): object {
    const app = this.#app;
    const volumes = this.#times(1, 4, () => this.#word());
    const source = (name: string): object =>
      this.#pick([{ configMap: { name: `${app}-${name}` } }, { secret: { secretName: `${app}-${name}` } }, { emptyDir: {} }]);
    const owner = { apiVersion: "apps/v1", kind: "ReplicaSet", name: `${app}-${this.#hash}`, uid: this.#uid("workload") };
    const selector = { "app.kubernetes.io/name": app };
    const spread = { maxSkew: 1, whenUnsatisfiable: "ScheduleAnyway", labelSelector: { matchLabels: selector } };
    const labels = this.#some(["team", "tier", "cost-center", "app.kubernetes.io/part-of", "app.kubernetes.io/component"], 60);
    const checksums = this.#some(["checksum/config", "checksum/secret"], 60);
    return {
      metadata: {
        name: this.podName,
        generateName: `${owner.name}-`,
        labels: { ...selector, "pod-template-hash": this.#hash, ...Object.fromEntries(labels.map((name) => [name, this.#word()])) },
        annotations: {
          "prometheus.io/scrape": this.#pick(["true", "false"]),
          "cni.projectcalico.org/containerID": this.#variable("pod", "hex", 64),
          "cni.projectcalico.org/podIP": `${this.#podIp}/32`,
          ...Object.fromEntries(checksums.map((name) => [name, this.#variable("workload", "hex", 64)])),
        },
        ownerReferences: [{ ...owner, controller: true, blockOwnerDeletion: true }],
      },
      spec: {
        containers: [app, ...this.#some(SIDECARS, 22)].map((name) => this.#container(name, volumes)),
        volumes: volumes.map((name) => ({ name, ...source(name) })),
        securityContext: { runAsNonRoot: true, runAsUser: 1000 + this.#random.below(60_000) },
        topologySpreadConstraints: this.#some(["topology.kubernetes.io/zone", "kubernetes.io/hostname"], 40).map((topologyKey) => ({
          ...spread,
          topologyKey,
        })),
      },
    };
  }

  /** As the kubelet reports it. `containers` are those of the stored pod. */
  status(containers: readonly StoredContainer[], isRunning: boolean): object {
    const now = new Date().toISOString();
    const conditions = CONDITIONS.split(" ").map((type) => {
      const holds = isRunning || !type.endsWith("Ready");
      return { type, status: holds ? "True" : "False", reason: holds ? null : "ContainersNotReady", lastTransitionTime: now };
    });
    const containerStatuses = containers.map(({ name, resources, volumeMounts }) => ({
      name,
      ...this.#images.get(name),
      ready: isRunning,
      started: isRunning,
      restartCount: 0,
      volumeMounts,
      state: isRunning ? { running: { startedAt: now } } : { waiting: { reason: "ContainerCreating" } },
      ...(isRunning
        ? { containerID: `containerd://${this.#variable("pod", "hex", 64)}`, resources, allocatedResources: resources.requests }
        : { imageID: "" }),
    }));
    const [hostIP, podIP] = [this.#hostIp, this.#podIp];
    const addresses = { hostIP, hostIPs: [{ ip: hostIP }], podIP, podIPs: [{ ip: podIP }] };
    return { status: { phase: isRunning ? "Running" : "Pending", startTime: now, conditions, containerStatuses, ...addresses } };
  }

  lease(): object {
    const name = this.nodeName;
    return {
      metadata: { name, ownerReferences: [{ apiVersion: "v1", kind: "Node", name, uid: this.#uid("node") }] },
      spec: { holderIdentity: name, leaseDurationSeconds: 40, renewTime: new Date().toISOString().replace(/\.\d+Z/, ".654321Z") },
    };
  }

  /** One of the events of a starting pod. */
  event(number: number, uid: string): object {
    const { namespace, podName, nodeName } = this;
    const [reason, message] = [
      ["Scheduled", `Successfully assigned ${namespace}/${podName} to ${nodeName}`],
      ["Pulled", `Container image "${this.#images.get(this.#app)?.image}" already present on machine`],
      ["Created", `Created container: ${this.#app}`],
      ["Started", `Started container ${this.#app}`],
    ][number % 4] as [string, string];
    const resourceVersion = this.declare(this.#characters("123456789", 9), "write", "digits");
    const now = new Date().toISOString();
    return {
      metadata: { name: `${podName}.18a4${this.#variable("write", "hex", 12)}` },
      involvedObject: { apiVersion: "v1", kind: "Pod", namespace, name: podName, uid, resourceVersion },
      source: { component: "kubelet", host: nodeName },
      reportingComponent: "kubelet",
      reportingInstance: nodeName,
      ...{ reason, message, type: "Normal", count: 1, firstTimestamp: now, lastTimestamp: now },
    };
  }
}

export interface StoredContainer {
  readonly name: string;
  readonly resources: { readonly requests: object };
  readonly volumeMounts: readonly object[];
}
