/**
 * Stands in for the scheduler, the kubelet and DNS. Each pod gets a network namespace with a new
 * address. Where a kubelet would restart a container, the run fails.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { ServerProcess } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";
import type { Machines } from "../examples/machines.ts";
import { type Enter, type Pod, type Probe, prepareContainer, type Runtime } from "./container.ts";
import { PATIENCE_MS } from "./control-plane.ts";

const POLL_MS = 250;
const HOSTS_FILE_BYTES = 4096;

interface Running {
  readonly pod: Pod;
  readonly machine: number;
  readonly address: string;
  readonly process: ServerProcess;
  readonly enter: Enter;
  isReady: boolean;
  isStopping: boolean;
  removal?: Promise<void>;
}

export class PodRunner {
  #starts = 0;
  readonly #runtime: Runtime;
  readonly #machines: Machines;
  /** By the pod's UID. */
  readonly #running = new Map<string, Running>();

  constructor(runtime: Runtime, machines: Machines) {
    this.#runtime = runtime;
    this.#machines = machines;
    writeFileSync(runtime.hostsFile, "");
    void this.#follow();
  }

  /** The addresses to which a service would route. */
  readyAddresses(namespace: string): string[] {
    return this.#inNamespace(namespace).flatMap(({ isReady, isStopping, address }) => (isReady && !isStopping ? address : []));
  }

  /** Like `kubectl exec`. */
  async exec(namespace: string, name: string, command: string, input?: string | Uint8Array): Promise<string> {
    const executing = promisify(execFile)("env", this.#named(namespace, name).enter(command.split(" ")), { timeout: PATIENCE_MS });
    executing.child.stdin?.end(input);
    return (await executing).stdout;
  }

  /** Like `kubectl logs`. */
  logOf(namespace: string, name: string): string {
    return this.#named(namespace, name).process.output();
  }

  /** SIGKILL. The pods stay down until they are deleted. Returns their UIDs. */
  crash(namespace: string, names: readonly string[]): string[] {
    const crashed = this.#inNamespace(namespace).filter(({ pod }) => names.includes(pod.metadata.name));
    for (const running of crashed) {
      running.isStopping = true;
      running.process.signal("SIGKILL");
    }
    return crashed.map(({ pod }) => pod.metadata.uid);
  }

  #named(namespace: string, name: string): Running {
    return this.#inNamespace(namespace).find(({ pod }) => pod.metadata.name === name) ?? assert.fail(`${name} does not run`);
  }

  #inNamespace(namespace: string): Running[] {
    return [...this.#running.values()].filter(({ pod }) => pod.metadata.namespace === namespace);
  }

  async #follow(): Promise<never> {
    for (; ; await sleep(POLL_MS)) {
      for (const pod of (await this.#runtime.plane.request<{ items: Pod[] }>("GET", "pods"))?.items ?? []) {
        const running = this.#running.get(pod.metadata.uid);
        const isDeleted = pod.metadata.deletionTimestamp !== undefined;
        if (running === undefined && !isDeleted) await this.#start(pod);
        if (running !== undefined && isDeleted) running.removal ??= this.#remove(running);
      }
    }
  }

  async #start(pod: Pod): Promise<void> {
    const { name, namespace, uid } = pod.metadata;
    const inContainer = await prepareContainer(pod, this.#runtime);
    if (inContainer === undefined) return;
    if ((await this.#request(pod, "POST", "/binding", { metadata: { name, uid }, target: { name: "node" } })) === undefined) return;
    const machine = ++this.#starts;
    const { command: onMachine, url } = await this.#machines.boot(machine);
    const enter: Enter = (words) => [...onMachine, ...inContainer(words)];
    const [{ command, args }] = pod.spec.containers;
    const log = join(this.#runtime.directory, `${namespace}-${name}.log`);
    const process = new ServerProcess({ name, command: ["env"] }, enter([...command, ...args]), log);
    const running = { pod, machine, address: new URL(url).hostname, process, enter, isReady: false, isStopping: false };
    this.#running.set(uid, running);
    await this.#setReady(running, false);
    void this.#runProbes(running);
    void process.ended.then(async ({ code }) => {
      if (running.isStopping) return;
      assert(code === 0 && pod.spec.restartPolicy === "Never", `${name} exited with ${code}:\n${process.output().slice(-2000)}`);
      await this.#request(pod, "PATCH", "/status", { status: { phase: "Succeeded" } });
    });
  }

  async #remove(running: Running): Promise<void> {
    const { pod, process, machine } = running;
    const { name, uid } = pod.metadata;
    const hasCrashed = running.isStopping;
    running.isStopping = true;
    assert((await process.stop(pod.spec.terminationGracePeriodSeconds * 1000)) || hasCrashed, `${name} exceeded its grace period`);
    await this.#machines.halt(machine);
    this.#running.delete(uid);
    this.#publishNames();
    await this.#request(pod, "DELETE", "", { gracePeriodSeconds: 0, preconditions: { uid } });
  }

  async #runProbes(running: Running): Promise<void> {
    const [{ startupProbe, livenessProbe, readinessProbe }] = running.pod.spec.containers;
    const { name } = running.pod.metadata;
    for await (const isStarted of verdicts(running, startupProbe)) {
      assert(isStarted, `the startup probe of ${name} failed`);
      break;
    }
    void (async () => {
      for await (const isLive of verdicts(running, livenessProbe)) assert(isLive, `the liveness probe of ${name} failed`);
    })();
    for await (const isReady of verdicts(running, readinessProbe)) if (isReady !== running.isReady) await this.#setReady(running, isReady);
  }

  async #setReady(running: Running, isReady: boolean): Promise<void> {
    running.isReady = isReady;
    this.#publishNames();
    const conditions = [{ type: "Ready", status: isReady ? "True" : "False", lastTransitionTime: new Date().toISOString() }];
    await this.#request(running.pod, "PATCH", "/status", { status: { phase: "Running", podIP: running.address, conditions } });
  }

  #publishNames(): void {
    const lines = [...this.#running.values()].flatMap(({ pod: { metadata, spec }, address, isReady }) => {
      if (spec.subdomain === undefined) return [];
      const own = `${metadata.name}.${spec.subdomain}.${metadata.namespace}.svc`;
      return `${address} ${own}.cluster.local ${own} ${isReady ? `${spec.subdomain}-client.${metadata.namespace}.svc` : ""}`;
    });
    // Overwritten in place, so that a reader never finds it empty.
    writeFileSync(this.#runtime.hostsFile, ["127.0.0.1 localhost", ...lines].join("\n").padEnd(HOSTS_FILE_BYTES, "\n"), { flag: "r+" });
  }

  #request({ metadata }: Pod, method: string, suffix: string, body: object): Promise<unknown> {
    return this.#runtime.plane.request(method, `namespaces/${metadata.namespace}/pods/${metadata.name}${suffix}`, body);
  }
}

/** Yields true for each success, and false for each failure from the threshold on. */
async function* verdicts(running: Running, probe: Probe | undefined): AsyncGenerator<boolean> {
  if (probe === undefined) return;
  const port = running.pod.spec.containers[0].ports?.find(({ name }) => name === probe.httpGet.port)?.containerPort;
  for (let failures = 0; ; await sleep(probe.periodSeconds * 1000)) {
    const options = { signal: AbortSignal.timeout(probe.timeoutSeconds * 1000), headers: { connection: "close" } };
    const response = await fetch(`http://${running.address}:${port}${probe.httpGet.path}`, options).catch(() => undefined);
    if (running.isStopping) return;
    failures = response?.ok === true ? 0 : failures + 1;
    if (failures === 0 || failures >= probe.failureThreshold) yield failures === 0;
  }
}
