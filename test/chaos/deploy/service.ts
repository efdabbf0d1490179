/**
 * A service: its configuration, its pods, the requests of its users, and the checks of their
 * results.
 */

import type { Worker } from "../../../src/client/concurrency/index.ts";
import type { EtcdClient } from "../../../src/client/index.ts";
import type { JoinConfig } from "../../../src/embed/start.ts";
import { HistoryChecks } from "./checks/history.ts";
import { JobChecks } from "./checks/jobs.ts";
import { LeaseChecks } from "./checks/leases.ts";
import { init } from "./operator.ts";
import { Pod, type PodOptions } from "./pod.ts";
import type { Container, Volume } from "./system/container.ts";
import type { World } from "./world.ts";

export interface Shape {
  readonly discovery: "dns" | "peers";
  /** Whether a pod's successor gets its data. A restarted container always does. */
  readonly hasVolumes: boolean;
  /** The number of replicas of the first deployment. */
  readonly founders: number;
  readonly options?: JoinConfig;
}

const REQUEST_EVERY_MS = 400;
const SAMPLE_MS = 50;

export class Service {
  readonly world: World;
  readonly name: string;
  readonly shape: Shape;
  readonly history: HistoryChecks;
  readonly leases: LeaseChecks;
  readonly jobs: JobChecks;
  /** For the containers that start from now on. */
  config: JoinConfig;
  /** Replaces the application in the containers that start from now on. */
  program: ((client: EtcdClient, container: Container) => readonly Worker[]) | undefined;
  /** By ordinal. */
  pods: readonly Pod[] = [];
  /** An operator has forced a second history, so replicas may report that and stop. */
  isForked = false;
  /** Like a StatefulSet's, they are kept after a scale-down. */
  readonly #volumes = new Map<number, Volume>();
  #created = 0;
  #disturbedUntilMs = -1;
  #isDeleted = false;

  constructor(world: World, name: string, shape: Shape) {
    this.world = world;
    this.name = name;
    this.shape = shape;
    this.history = new HistoryChecks(world, name);
    this.leases = new LeaseChecks(world);
    this.jobs = new JobChecks(world);
    const peers = Array.from({ length: shape.founders }, (_, ordinal) => `${name}-${ordinal}.${name}`);
    // The simulated network has no TLS, and most scenarios scale down without leaving.
    const discovery = shape.discovery === "dns" ? { dns: name, bootstrapExpect: shape.founders } : { peers };
    const config = { ...discovery, insecure: true, ephemeral: true, ...shape.options };
    this.config = config.ephemeral && config.backupUrl === undefined ? { bootstrap: true, ...config } : config;
    this.#sendRequests();
    this.#sampleLeader();
  }

  /** A pod's successor has its name, so the two cannot run concurrently. */
  get hasStableNames(): boolean {
    return this.shape.hasVolumes || this.shape.discovery === "peers";
  }

  get leader(): Pod | undefined {
    return this.pods.find(({ replica }) => replica?.isLeader === true);
  }

  /** Creates a pod without starting it. With stable names it gets the lowest free ordinal. */
  create(options: Partial<PodOptions> = {}): Pod {
    let ordinal = this.hasStableNames ? (options.ordinal ?? 0) : this.#created++;
    while (this.pods.some((pod) => pod.ordinal === ordinal)) ordinal += 1;
    const pod = new Pod(this, { volume: this.#volumes.get(ordinal), ...options, ordinal });
    if (this.shape.hasVolumes) this.#volumes.set(ordinal, pod.volume);
    this.pods = [...this.pods, pod].sort((a, b) => a.ordinal - b.ordinal);
    return pod;
  }

  createMany(count: number): Pod[] {
    return Array.from({ length: count }, () => this.create());
  }

  destroyVolume({ ordinal }: Pod): void {
    this.#volumes.delete(ordinal);
  }

  forget(pod: Pod): void {
    this.pods = this.pods.filter((other) => other !== pod);
  }

  delete(): void {
    this.#isDeleted = true;
    this.history.onDeleted();
    for (const pod of this.pods) pod.delete();
  }

  /** Creates the pods of the first deployment, and runs `init` if they need it. */
  async prepare(count: number): Promise<Pod[]> {
    const pods = this.createMany(count);
    if (this.config.bootstrap === undefined) await init(this.world, this.world.dice.pick(pods), this.config.backupUrl);
    return pods;
  }

  /** Starts the pods at slightly different times, and waits until they are ready. */
  async launch(pods: readonly Pod[]): Promise<void> {
    await Promise.all(pods.map((pod) => this.world.sleep(this.world.dice.below(200)).then(() => pod.start())));
    await this.untilReady(pods);
  }

  untilReady(pods: readonly Pod[] = this.pods): Promise<void> {
    return this.until("not all replicas are ready", () => pods.every((pod) => pod.isReady));
  }

  /** Waits until each of the pods has completed a new, checked read. */
  async verify(pods: readonly Pod[] = this.pods): Promise<void> {
    const sinceMs = this.world.now;
    await this.until("not all replicas serve", () => pods.filter((pod) => pod.application?.hasReadSince(sinceMs) !== true).length === 0);
  }

  /** Runs an ungraceful operation. Requests may fail until all replicas serve again. */
  async disturb(operation: () => Promise<unknown>): Promise<void> {
    this.#disturbedUntilMs = Infinity;
    await operation();
    await this.verify();
    this.#disturbedUntilMs = this.world.now;
  }

  wasGracefulSince(sinceMs: number): boolean {
    return sinceMs > this.#disturbedUntilMs;
  }

  onFailure(startedMs: number, what: string): void {
    this.world.trace(this.name, `== ${what}`);
    if (this.wasGracefulSince(startedMs)) this.world.violate("D6", `all operations were graceful, but ${what}`);
    else this.world.count("requests that failed during faults");
  }

  /** Whether the other pods are a quorum of the voters, as each replica knows them. */
  survivesLossOf(lost: readonly Pod[]): boolean {
    const survivors = this.pods.flatMap((pod) => (pod.isReady && !lost.includes(pod) ? (pod.replica?.server.memberId ?? []) : []));
    return this.pods.every(({ replica }) => {
      const voters = replica?.server.state.confState.voters ?? [];
      return 2 * voters.filter((id) => survivors.includes(id)).length > voters.length;
    });
  }

  /** Three or more replicas must come to tolerate the loss of any one of them. */
  untilFaultTolerant(): Promise<void> {
    return this.until(
      "the loss of one replica would end the quorum",
      () => this.pods.length < 3 || this.pods.every((pod) => this.survivesLossOf([pod])),
    );
  }

  until(problem: string, isDone: () => boolean): Promise<void> {
    return this.world.until(isDone, () => [problem, ...this.pods.map((pod) => pod.describe())].join("\n  "));
  }

  #sendRequests(): void {
    if (this.#isDeleted) return;
    const { dice, scheduler } = this.world;
    const applications = this.pods.flatMap((pod) => pod.application ?? []);
    if (applications.length > 0) dice.pick(applications).takeRequest();
    scheduler.after(dice.exponential(REQUEST_EVERY_MS), () => this.#sendRequests());
  }

  #sampleLeader(): void {
    if (this.#isDeleted) return;
    const { leader } = this;
    const isWorking = leader?.partition === 0 && (leader.container?.blockedUntil ?? 0) <= this.world.now;
    this.leases.onLeaderSample(isWorking ? leader.container : undefined, SAMPLE_MS);
    this.world.scheduler.after(SAMPLE_MS, () => this.#sampleLeader());
  }
}
