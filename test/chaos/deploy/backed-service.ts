/** A service with a cluster record, under constant requests, with the tools that disasters need. */

import type { ClusterRecord } from "../../../src/add-ons/recovery/protocol/record.ts";
import { EtcdError } from "../../../src/base/errors.ts";
import type { EtcdClient } from "../../../src/client/index.ts";
import { FaultyBucket } from "../sim/faulty-bucket.ts";
import { GenerationChecks } from "./checks/generations.ts";
import { checkLoss } from "./checks/loss.ts";
import { recoverAtUrl, runPrinted } from "./operator.ts";
import type { Pod, PodOptions } from "./pod.ts";
import type { Service } from "./service.ts";
import type { Container, Host } from "./system/container.ts";
import type { World } from "./world.ts";

export const RECORD = "cluster-record";
const REQUEST_EVERY_MS = 1500;
const TIMEOUT_MS = 3000;
/** The two surveys before a claim take less. */
const SURVEYS_MS = 15_000;

export type Outage = "rejected" | "denied" | "hung";

export class BackedService {
  readonly service: Service;
  readonly world: World;
  readonly checks: GenerationChecks;
  readonly bucket: FaultyBucket;
  /** How the bucket fails for a machine. */
  outage: (host: Host) => Outage | undefined = () => undefined;
  /** The bucket fails at random, loses responses and applies requests late. */
  isFlaky = false;
  losesResponses = true;
  /** When a partition, a pause or a DNS record last changed. */
  changedMs = 0;
  /** In this disaster, an operator has ordered a recovery, or ephemeral replicas have stopped cleanly. */
  hasProof = false;
  /** Called with the pod whose claim has just taken effect. */
  onClaim: ((pod: Pod) => void) | undefined;
  /** The pod of a pair that has last claimed a takeover, which needs no new generation. */
  takenOverBy: Pod | undefined;
  readonly #servedMs = new WeakMap<Host, number>();

  constructor(service: Service) {
    const { world } = service;
    this.service = service;
    this.world = world;
    this.checks = new GenerationChecks(world);
    this.bucket = new FaultyBucket(world, world.dice, 5, () => !this.isFlaky);
    world.bucket = this.bucket;
    this.bucket.fateFor = (life) => this.outage((life as Container).host);
    this.bucket.onSwap = (path, text, previous) => path === RECORD && this.#onRecord(text, previous);
    service.program = (client, container) => {
      container.spawn(() => this.#sendRequests(client, container));
      return [];
    };
  }

  get hasFailover(): boolean {
    return this.service.config.failover === true;
  }

  get pausesWithoutBucket(): boolean {
    return this.hasFailover && this.service.config.pauseWithoutBucket !== false;
  }

  get record(): Partial<ClusterRecord> {
    return JSON.parse(Buffer.from(this.bucket.objects.get(RECORD)?.bytes ?? "{}").toString());
  }

  isListed({ replica }: Pod): boolean {
    return this.record.inSync?.includes(replica?.server.memberId.toString(16) ?? "") === true;
  }

  /** For so long, each pod must acknowledge every write. */
  async expectService(durationMs: number, circumstance: string, pods: readonly Pod[] = this.service.pods, check = "D24"): Promise<void> {
    for (const endMs = this.world.now + durationMs; this.world.now < endMs; await this.world.sleep(1000)) {
      const pod = this.world.dice.pick(pods);
      const fail = (error: unknown): void => this.world.violate(check, `${pod.name} fails while ${circumstance}: ${error}`);
      await pod.run(() => this.write(pod.replica?.client as EtcdClient, pod).catch(fail));
    }
  }

  start(options: Partial<PodOptions> = {}): Pod {
    this.changedMs = this.world.now;
    return this.service.create(options).start();
  }

  /** Waits until the pods acknowledge writes in one cluster. */
  untilServing(pods: readonly Pod[] = this.service.pods): Promise<void> {
    const sinceMs = this.world.now;
    const serves = (pod: Pod): boolean =>
      pod.isReady && (this.#servedMs.get(pod) ?? -1) > sinceMs && pod.replica?.server.clusterId === this.checks.latest?.id;
    return this.until("not all replicas serve", () => pods.every(serves));
  }

  /** Waits for full health, and judges the writes since the last call. */
  async settle(): Promise<void> {
    const { service } = this;
    await this.untilServing();
    await service.untilFaultTolerant();
    // A replica checks its kept data once a second.
    await this.world.sleep(1500);
    const judge = this.checks.beginVerdict();
    await this.call(async (client) => {
      const { kvs } = await client.range("key-", { prefix: true });
      checkLoss(this.world, service.pods, judge(kvs.map(({ key }) => key)));
      for (const pod of service.pods) pod.warnings.length = 0;
    });
    this.hasProof = false;
    await this.untilArchived();
    await this.until("the record is not up to date", () => {
      const { size, failover } = this.record;
      return (
        size === service.pods.length &&
        failover === this.pausesWithoutBucket &&
        service.pods.every((pod) => this.isListed(pod) === this.hasFailover)
      );
    });
  }

  /** Returns a revision that the backup has. */
  async untilArchived(): Promise<number> {
    const revision = this.checks.latest?.revision ?? 0;
    await this.until("the backup lags", () => (this.service.leader?.replica?.server.backupStatus?.archivedRevision ?? 0) >= revision);
    return revision;
  }

  /** Runs the recovery command that a waiting replica prints. */
  recover(): Promise<void> {
    this.hasProof = true;
    return runPrinted(this.world, this.service.pods, "recover");
  }

  /** Runs the form of that command which needs no replica. */
  recoverAtUrl(): Promise<void> {
    this.hasProof = true;
    return recoverAtUrl(this.world, this.service.config.backupUrl ?? "");
  }

  call(work: (client: EtcdClient) => Promise<unknown>): Promise<void> {
    const pod = this.world.dice.pick(this.service.pods);
    return pod.run(() => work(pod.replica?.client as EtcdClient));
  }

  until(problem: string, isDone: () => boolean): Promise<void> {
    return this.service.until(problem, isDone);
  }

  /** One checked write, from inside the pod. */
  async write(client: EtcdClient, pod: Pod): Promise<void> {
    const [key, sentMs, check] = [`key-${this.world.count("puts around disasters")}`, this.world.now, this.checks.beginRequest(pod.name)];
    const { header } = await client.put(key, "", { timeoutMs: TIMEOUT_MS });
    check(header);
    this.#servedMs.set(pod, sentMs);
    const server = pod.replica?.server;
    if (server === undefined) return;
    const index = server.appliedIndex;
    this.checks.onWritten({
      key,
      header,
      index,
      volume: pod.volume,
      sentMs,
      acknowledgedMs: this.world.now,
      holders: server.raftStatus().progress.flatMap(({ id, match }) => (match >= index ? id : [])),
    });
    this.checks.onArchived(server);
  }

  async #sendRequests(client: EtcdClient, container: Container): Promise<void> {
    const { dice } = this.world;
    const read = async (): Promise<void> => {
      const check = this.checks.beginRequest(container.host.name);
      check((await client.range("none", { timeoutMs: TIMEOUT_MS })).header);
    };
    while (!container.dead) {
      await (dice.percent(70) ? this.write(client, container.host as Pod) : read()).catch((error: unknown) => {
        if (!EtcdError.is(error)) throw error;
      });
      await container.sleep(dice.below(2 * REQUEST_EVERY_MS));
    }
  }

  /** Returns true to lose the response. */
  #onRecord(text: string, previous: string | undefined): boolean {
    const { world, service } = this;
    const { generation, peerUrls, pair } = JSON.parse(text);
    if (pair?.claimant !== undefined) this.takenOverBy = service.pods.find(({ replica }) => replica?.id === pair.claimant);
    // `init` writes a record without a generation.
    const isClaim = generation?.cluster.includes("-") === false && previous?.includes(generation.cluster) !== true;
    if (!isClaim) return this.losesResponses && this.bucket.latencyMs === 0 && world.dice.percent(3);
    if (!this.hasFailover && !this.hasProof) world.violate("D30", "a replica has claimed a generation without proof");
    const claimant = service.pods.find(({ name, address }) => [address, `${name}.${service.name}`].includes(new URL(peerUrls[0]).hostname));
    const isReached = ({ partition, container }: Pod): boolean =>
      partition === claimant?.partition && Math.max(this.changedMs, container?.blockedUntil ?? 0) < world.now - SURVEYS_MS;
    this.checks.onClaim(
      service.pods.filter(isReached).flatMap(({ replica }) => replica?.server ?? []),
      JSON.parse(previous ?? "{}").inSync ?? [],
    );
    if (claimant !== undefined) this.onClaim?.(claimant);
    return world.dice.percent(30);
  }
}
