/**
 * One replica as the orchestrator sees it: a name, an address, a volume and at most one container.
 */

import { type JoinConfig, joinCluster, type Replica } from "../../../src/embed/start.ts";
import type { FaultyBucket } from "../sim/faulty-bucket.ts";
import { DATA } from "../sim/machine.ts";
import { Application } from "./application.ts";
import { untilKilled } from "./probes.ts";
import type { Service } from "./service.ts";
import { Container, type Death, type Host, Volume } from "./system/container.ts";

/** Kubernetes kills a container so long after SIGTERM. */
const GRACE_MS = 30_000;
const METRICS_URL = "http://0.0.0.0:2381";

export interface PodOptions {
  readonly ordinal: number;
  readonly volume?: Volume | undefined;
  readonly address?: string | undefined;
}

interface Running {
  readonly container: Container;
  readonly sigterm: AbortController;
  replica?: Replica;
  application?: Application | undefined;
  waitingFor?: string;
}

export class Pod implements Host {
  readonly ordinal: number;
  readonly name: string;
  readonly address: string;
  readonly volume: Volume;
  /** Of all its containers, each beginning with its code. */
  readonly warnings: string[] = [];
  partition = 0;
  visibleAddresses: readonly string[] | undefined;
  /** False: the container runs the member, but no application. */
  servesUsers = true;
  /** True: `joinCluster` may reject, and `rejection` then has the message. */
  mayBeRejected = false;
  rejection: string | undefined;
  bucket: FaultyBucket | undefined;
  readonly #service: Service;
  readonly #withdrawName: () => void;
  readonly #withdrawFromService: () => void;
  #running: Running | undefined;

  constructor(service: Service, { ordinal, volume = new Volume(), address }: PodOptions) {
    const { network, dns } = service.world;
    this.#service = service;
    this.ordinal = ordinal;
    this.name = `${service.name}-${ordinal}`;
    this.volume = volume;
    this.address = network.allocate(address);
    network.attach(this);
    this.#withdrawName = dns.publish(`${this.name}.${service.name}`, this.address);
    this.#withdrawFromService = dns.publish(service.name, this.address);
  }

  get container(): Container | undefined {
    return this.#running?.container;
  }

  /** Undefined until `joinCluster` has resolved. */
  get replica(): Replica | undefined {
    return this.#running?.replica;
  }

  /** Defined while the pod takes requests. */
  get application(): Application | undefined {
    return this.isReady ? this.#running?.application : undefined;
  }

  get isReady(): boolean {
    return this.replica?.status === "ready";
  }

  describe(): string {
    const status = this.replica?.status ?? (this.#running === undefined ? "down" : "starting");
    return `${this.name} at ${this.address} is ${status}${this.isReady ? "" : `: ${this.#running?.waitingFor}`}`;
  }

  start(): this {
    const running: Running = { container: new Container(this.#service.world, this), sigterm: new AbortController() };
    const { config } = this.#service;
    this.#running = running;
    this.#trace(`starts at ${this.address}`);
    running.container.spawn(() => this.#main(running, config));
    running.container.spawn(() => this.#probe(running));
    return this;
  }

  /** Runs `work` in the container, and waits for it. */
  async run(work: (container: Container) => Promise<unknown>): Promise<void> {
    const { container } = this;
    let isDone = false;
    container?.spawn(async () => {
      await work(container);
      isDone = true;
    });
    await this.#service.until(`a call in ${this.name} has no result`, () => isDone);
  }

  /** Serves for another `drainMs`, shuts down gracefully, and deletes the pod. */
  async terminate(drainMs: number): Promise<void> {
    const { world } = this.#service;
    // Orchestrators differ in whether a draining replica stays in DNS.
    if (this.isReady && world.dice.percent(50)) this.#withdrawFromService();
    await world.sleep(drainMs);
    await this.stop();
    this.delete();
  }

  async stop(): Promise<void> {
    const { world } = this.#service;
    const running = this.#running;
    const startedMs = world.now;
    this.#trace("gets SIGTERM");
    running?.container.after(0, () => running.sigterm.abort());
    await world.until(
      () => this.#running === undefined,
      () => `${this.name} does not exit`,
    );
    if (world.now - startedMs > GRACE_MS) this.#service.onFailure(startedMs, `${this.name} needed over ${GRACE_MS} ms to exit`);
  }

  /** Ends the container. The pod keeps its address and its volume. */
  kill(how: Death): void {
    if (this.#running === undefined) return;
    this.#trace(`ends (${this.replica?.status === "closed" ? "exit" : how})`);
    this.#running.container.end(how);
    this.#running = undefined;
  }

  delete(how: Death = "kill"): void {
    this.kill(how);
    this.#withdrawName();
    this.#withdrawFromService();
    this.#service.world.network.detach(this);
    this.#service.forget(this);
  }

  async #main(running: Running, settings: JoinConfig): Promise<void> {
    const {
      container,
      sigterm: { signal },
    } = running;
    const service = this.#service;
    const terminated = new Promise<undefined>((resolve) => signal.addEventListener("abort", () => resolve(undefined)));
    const onStatus = (reason: string): void => {
      running.waitingFor = reason;
    };
    const onWarning = (code: string, text: string): void => {
      this.#trace(`${code}: ${text}`);
      this.warnings.push(`${code}: ${text}`);
      if (code === "HOLDFAST_TWO_CLUSTERS" && !service.isForked) service.world.violate("D1", `${this.name} warns that ${text}`);
    };
    try {
      const config = { ...settings, dataDir: DATA, listenMetricsUrls: METRICS_URL, logger: container.logger };
      const replica = await joinCluster(config, { signal, onStatus, onWarning });
      this.#trace(`is ready as ${replica.id} in cluster ${replica.clusterId}`);
      const workers = service.program?.(replica.client, container);
      const application = this.servesUsers && workers === undefined ? new Application(service, container, replica) : undefined;
      Object.assign(running, { replica, application });
      const failure = await Promise.race([terminated, replica.failed]);
      if (failure !== undefined) throw failure;
      running.application = undefined;
      await application?.close();
      await Promise.all((workers ?? []).map((worker) => worker.close()));
      this.#trace("closes its replica");
      await replica.close();
    } catch (error) {
      if (this.mayBeRejected) this.rejection = String(error);
      const isExpected = this.mayBeRejected || error === signal.reason || (service.isForked && String(error).includes("data is unchanged"));
      if (!isExpected) service.world.violate("D7", `${this.name} failed: ${(error as Error).stack}`);
    }
    container.after(0, () => this.kill("kill"));
  }

  /** No scenario has a fault that a restart would repair. */
  async #probe({ container, sigterm }: Running): Promise<void> {
    const reason = await untilKilled(container, sigterm.signal);
    if (reason !== undefined) this.#service.world.violate("D28", `Kubernetes would kill ${this.name}, because ${reason}`);
  }

  #trace(what: string): void {
    this.#service.world.trace(this.name, `== ${what}`);
  }
}
