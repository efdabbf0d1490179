/** An operator's steps on the release `holdfast`, in a namespace of its own. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { printedCommand } from "../../support/printed-command.ts";
import { eventually } from "../../support/waiting.ts";
import { type ControlPlane, PATIENCE_MS } from "./control-plane.ts";
import type { PodRunner } from "./pod-runner.ts";

export const CHART = "deploy/helm/holdfast";

export class Installation {
  readonly namespace: string;
  /** The flags that etcdctl needs in a pod. */
  ctlFlags: readonly string[] = [];
  readonly #plane: ControlPlane;
  readonly #pods: PodRunner;

  private constructor(namespace: string, plane: ControlPlane, pods: PodRunner) {
    this.namespace = namespace;
    this.#plane = plane;
    this.#pods = pods;
  }

  static async create(name: string, plane: ControlPlane, pods: PodRunner): Promise<Installation> {
    await plane.request("POST", "namespaces", { metadata: { name, labels: { "pod-security.kubernetes.io/enforce": "restricted" } } });
    return new Installation(name, plane, pods);
  }

  get addresses(): string[] {
    return this.#pods.readyAddresses(this.namespace);
  }

  kubectl(words: string, input?: string): Promise<string> {
    return this.#plane.kubectl(`-n ${this.namespace} ${words}`, input);
  }

  helm(words: string, input?: string): Promise<string> {
    return this.#plane.helm(`-n ${this.namespace} ${words}`, input);
  }

  ctl(words: string): Promise<string> {
    return this.#pods.exec(
      this.namespace,
      "holdfast-0",
      ["etcdctl", "--dial-timeout=30s", "--command-timeout=30s", ...this.ctlFlags, words].join(" "),
    );
  }

  /** Runs the command of that section in the guide, with `time` in place of its example. */
  recover(heading: string, input: string | Uint8Array, time = ""): Promise<string> {
    const section = readFileSync("docs/operations/kubernetes.md", "utf8").split(`\n### ${heading}\n`)[1] ?? "";
    const [, pod = "", command = ""] = /^kubectl exec -it? (\S+) -- (.*?)(?: <\S+)?$/m.exec(section) ?? assert.fail(`no "${heading}"`);
    return this.#pods.exec(this.namespace, pod, command.replace(/(?<=--to-time )\S+/, time), input);
  }

  /** Waits until the first pod logs that command, while no pod serves, and runs it there. */
  async runPrinted(name: string): Promise<void> {
    const printed = (): string[] | false => printedCommand(this.#pods.logOf(this.namespace, "holdfast-0"), name) ?? false;
    const words = await eventually(`the pods wait for ${name}`, printed, PATIENCE_MS);
    assert.deepEqual(this.addresses, [], `pods serve before ${name}`);
    await this.#pods.exec(this.namespace, "holdfast-0", ["etcdutl", ...words].join(" "), "y\n");
  }

  async createSecret(name: string, stringData: object): Promise<void> {
    await this.#plane.request("POST", `namespaces/${this.namespace}/secrets`, { metadata: { name }, stringData });
  }

  /** Installs the chart, or changes some of its values. */
  async deploy(values: object, chart = CHART): Promise<void> {
    await this.helm(`upgrade --install holdfast ${chart} --reuse-values --values=-`, JSON.stringify(values));
  }

  /** Waits until the rollout is complete, and exactly these pods are members and vote. */
  async settle(replicas: number): Promise<void> {
    await this.kubectl("rollout status statefulset holdfast");
    await eventually(`${replicas} pods are ready`, () => this.addresses.length === replicas);
    const expected = Array.from({ length: replicas }, (_, at) => `holdfast-${at}`);
    await eventually("the pods are the voters", async () => {
      const { members } = JSON.parse(await this.ctl("member list -w json")) as { members: { name: string; isLearner?: boolean }[] };
      assert.deepEqual(members.map(({ name, isLearner }) => (isLearner ? `learner ${name}` : name)).sort(), expected);
      return true;
    });
    await this.kubectl(`wait statefulset/holdfast --for=jsonpath={.status.replicas}=${replicas}`);
  }

  /** The members get no chance to hand over or upload anything. */
  async destroyVolumes(...ordinals: number[]): Promise<void> {
    const names = ordinals.map((at) => `holdfast-${at}`);
    const uids = async (): Promise<string[]> => (await this.kubectl("get pods -o jsonpath={.items[*].metadata.uid}")).split(" ");
    const crashed = this.#pods.crash(this.namespace, names);
    await this.kubectl(`delete pvc --wait=false ${names.map((name) => `data-${name}`).join(" ")}`);
    // kubectl 1.34 can mistake a pod's replacement for the pod, and then waits forever.
    await this.kubectl(`delete pod --wait=false ${names.join(" ")}`);
    await eventually("the pods are deleted", async () => !(await uids()).some((uid) => crashed.includes(uid)), PATIENCE_MS);
  }

  async runSnapshotJob(): Promise<void> {
    await this.kubectl("create job snapshot --from=cronjob/holdfast-backup");
    await this.kubectl("wait job/snapshot --for=condition=Complete --timeout=2m");
  }

  report(text: string): void {
    console.log(`${process.uptime().toFixed(0).padStart(4)} s  ${this.namespace}: ${text}`);
  }
}
