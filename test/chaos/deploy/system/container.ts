/** One run of a process, with the host and the volume that outlive it. */

import type { Clock } from "../../../../src/base/clock.ts";
import type { Logger } from "../../../../src/base/logger.ts";
import { type Random, seededRandom } from "../../../../src/base/random.ts";
import type { ServerDependencies } from "../../../../src/server/config/config.ts";
import { SimLock } from "../../../../src/testing/simulation/sim-lock.ts";
import { ModelDisk } from "../../../support/model-disk.ts";
import { StoreRack } from "../../sim/backend.ts";
import { MachineClock, ProcessClock } from "../../sim/clock.ts";
import type { FaultyBucket } from "../../sim/faulty-bucket.ts";
import { machineLogger } from "../../sim/machine.ts";
import { Phase, type Process, type SimEvent } from "../../sim/scheduler.ts";
import type { World } from "../world.ts";
import { currentContainer } from "./current.ts";
import type { ModelServer } from "./http.ts";
import { MetricsPort } from "./metrics-port.ts";
import type { ModelSocket } from "./network.ts";

export class Volume {
  readonly disk = new ModelDisk({ delay: () => currentContainer().fsync() });
  readonly stores = new StoreRack();
  readonly lock = new SimLock();

  /** An exact copy, as from a disk snapshot. */
  clone(): Volume {
    const copy = new Volume();
    copy.disk.revertTo(this.disk);
    copy.stores.revertTo(this.stores.copy());
    return copy;
  }
}

export interface Host {
  readonly name: string;
  readonly address: string;
  readonly volume: Volume;
  /** Only hosts in the same partition reach each other. Normally 0. */
  partition: number;
  /** If set, DNS responses to this host have only these addresses. */
  visibleAddresses?: readonly string[] | undefined;
  /** What the host finds at a backup URL, if not the world's bucket. */
  bucket?: FaultyBucket | undefined;
  listener?: ModelServer | undefined;
}

/** After "kill" the kernel closes the connections. After "power-loss" they only go silent. */
export type Death = "kill" | "power-loss";

export class Container implements Process {
  readonly index: number;
  readonly world: World;
  readonly host: Host;
  readonly machineClock: MachineClock;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly sockets = new Set<ModelSocket>();
  readonly metricsPort = new MetricsPort();
  /** No store opens before this time, as if it were large or its disk were slow. */
  storeOpensAtMs = 0;
  dead = false;
  blockedUntil = 0;
  parked: SimEvent[] = [];
  inputFirst = false;
  #wallClock: MachineClock;

  constructor(world: World, host: Host) {
    this.index = world.count("containers");
    this.world = world;
    this.host = host;
    this.random = seededRandom(world.dice.random.bits64());
    // Monotonic clocks start anywhere, and wall clocks agree.
    const startMs = this.random.below(1_000_000);
    const clock = new MachineClock(world.scheduler, { startMs, rate: 1 });
    clock.jumpWall(world.now - startMs);
    this.machineClock = clock;
    this.#wallClock = clock;
    const timers = new ProcessClock(world.scheduler, clock, this, this.random);
    this.clock = {
      monotonicMs: () => clock.monotonicMs() + this.#blockedMs,
      wallMs: () => this.#wallClock.wallMs() + this.#blockedMs,
      timer: (ms, fn) => timers.timer(ms + this.#blockedMs, fn),
    };
    this.logger = machineLogger(world.isTraced ? (line) => world.trace(host.name, line) : undefined);
  }

  /** The code after {@link block} still runs in the same event, but sees the later time. */
  get #blockedMs(): number {
    return Math.max(0, this.blockedUntil - this.world.now);
  }

  /** Changes the rate of the monotonic clock. A time server keeps the wall clock right. */
  setClockRate(rate: number): void {
    this.#wallClock = new MachineClock(this.world.scheduler, { startMs: this.world.now, rate: 1 });
    this.machineClock.setRate(rate);
  }

  /** Computes without yielding to the event loop. */
  block(ms: number): void {
    this.world.scheduler.block(this, this.#blockedMs + ms, false);
  }

  after(ms: number, run: () => void): void {
    this.world.scheduler.after(ms, run, this);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  /** Runs `work` inside the container. A rejection fails the test. */
  spawn(work: () => Promise<unknown>): void {
    this.after(0, () => void work().catch((error: unknown) => this.world.fail(error)));
  }

  fsync(): Promise<void> {
    return this.sleep(0.5 + this.random.below(4096) / 1024);
  }

  dependencies(): ServerDependencies {
    const { clock, random, logger } = this;
    const { disk, stores, lock } = this.host.volume;
    return {
      ...{ clock, random, logger, disk },
      lockDirectories: async () => lock.take(this),
      openBackend: async (directory) => {
        if (this.storeOpensAtMs > this.world.now) await this.sleep(this.storeOpensAtMs - this.world.now);
        return stores.open(disk, directory, (what) => (what === "checkpoint" ? this.fsync() : undefined), undefined);
      },
      defer: (fn) => void this.world.scheduler.after(0, fn, this, Phase.deferred),
    };
  }

  end(how: Death): void {
    if (this.dead) return;
    this.dead = true;
    this.host.listener = undefined;
    const { disk, stores } = this.host.volume;
    disk.crash(how, this.random);
    if (how === "power-loss") stores.powerLoss(this.random);
    else {
      stores.kill();
      for (const socket of this.sockets) socket.destroy();
    }
  }
}
