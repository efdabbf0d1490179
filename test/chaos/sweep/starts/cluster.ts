/**
 * Real members on modelled machines, in simulated time. The sweep crashes the member `a`. It stops
 * that member at each operation of its disk in turn, which the random faults of the simulator
 * cannot do.
 */
import assert from "node:assert/strict";
import { autopilotAndJoining } from "../../../../src/add-ons/autopilot/index.ts";
import { type JoinNetwork, parseResponse } from "../../../../src/add-ons/joining/protocol.ts";
import { prepareRecovery } from "../../../../src/add-ons/recovery/index.ts";
import * as api from "../../../../src/api/index.ts";
import { utf8Bytes, utf8Text } from "../../../../src/base/bytes/bytes.ts";
import { type Logger, silentLogger } from "../../../../src/base/logger.ts";
import { type Random, seededRandom } from "../../../../src/base/random.ts";
import { type JoinHandlers, MemoryNetwork, type PeerTransport } from "../../../../src/net/peer/index.ts";
import type { ServerConfig, ServerDependencies } from "../../../../src/server/config/config.ts";
import { Server } from "../../../../src/server/server.ts";
import type { AddOns } from "../../../../src/server/wiring/add-ons.ts";
import { ModelDisk } from "../../../support/model-disk.ts";
import { Loop } from "../loop.ts";
import { configOf, Image, urlOf } from "../machine.ts";

export const THREE = ["a", "b", "c"];
export const NEVER: AbortSignal = new AbortController().signal;
/** etcd's recorded data has authentication enabled. */
export const AS_ROOT = { commonName: "root" };
const FSYNC_MS = 0.1;
const POLL_MS = 20;

/** All that outlives a crash. */
export interface Remains {
  readonly images: ReadonlyMap<string, Image>;
  /** The keys whose puts were acknowledged. */
  readonly keys: readonly string[];
  /** What a scenario has observed so far. */
  readonly facts: Readonly<Record<string, unknown>>;
}

export interface Flags extends Partial<ServerConfig> {
  /** Of `--initial-cluster`, or a replica's peers. Default: {@link THREE}. */
  readonly names?: readonly string[];
  readonly addOns?: (config: ServerConfig, deps: ServerDependencies) => AddOns;
}

export class Cluster {
  readonly loop = new Loop();
  readonly random: Random;
  readonly images = new Map<string, Image>();
  readonly servers = new Map<string, Server>();
  readonly facts: Record<string, unknown>;
  keys: string[];
  /** Those that `a` has executed. */
  readonly plans: string[] = [];
  /** Called before each change on the machine of `a`. */
  onChange: (what: string) => void = () => undefined;
  readonly #network = new MemoryNetwork({ clock: this.loop.clock, defer: this.loop.defer });
  readonly #handlers = new Map<string, JoinHandlers>();
  #failure: unknown;

  constructor({ images, keys, facts }: Remains, seed: number) {
    this.random = seededRandom(seed);
    this.keys = [...keys];
    this.facts = { ...facts };
    for (const name of THREE) this.replaceImage(name, images.get(name) ?? new Image());
  }

  get disk(): ModelDisk {
    return this.image("a").disk;
  }

  image(name: string): Image {
    return this.images.get(name) ?? assert.fail(`there is no machine ${name}`);
  }

  server(name: string): Server {
    return this.servers.get(name) ?? assert.fail(`${name} does not run`);
  }

  replaceImage(name: string, image: Image): void {
    const disk = new ModelDisk({
      onEvent: ({ kind, path }) => void (name === "a" && kind !== "read" && this.onChange(`${kind} ${path}`)),
      delay: () => this.loop.after(FSYNC_MS),
    });
    disk.revertTo(image.disk);
    this.images.set(name, new Image(disk, image.stores.clone()));
  }

  /** As if all processes were killed now. */
  remains(): Remains {
    const images = new Map([...this.images].map(([name, image]) => [name, image.clone()]));
    for (const image of images.values()) image.crash("kill", seededRandom(1));
    return { images, keys: [...this.keys], facts: { ...this.facts } };
  }

  /** @throws what `work` throws, or the failure of a member */
  run<Result>(work: Promise<Result>): Promise<Result> {
    const between = async (): Promise<void> => {
      if (this.#failure !== undefined) throw this.#failure;
    };
    return this.loop.finish(work, { between, withinMs: 120_000 });
  }

  async until(isDone: () => boolean): Promise<void> {
    while (!isDone()) await this.loop.after(POLL_MS);
  }

  /** Resolves before the member is ready. It restarts in process wherever the supervisor would. */
  async start(name: string, flags: Flags = {}): Promise<Server> {
    const { names = THREE } = flags;
    const config = { ...configOf(name, names, 10), clientCertAuth: true, ...flags };
    const deps = this.#dependencies(name);
    const server = await Server.start({
      ...{ config, deps, transport: this.#transport(name) },
      addOns: config.isReplica === true ? await this.#replicaAddOns(names) : flags.addOns?.(config, deps),
      fetchMembers: async (url) => {
        const [, peer] = [...this.servers].find(([other]) => urlOf(other) === url) ?? [];
        return peer && { clusterId: peer.clusterId, members: peer.state.membership.list(), appliedIndex: peer.appliedIndex };
      },
    });
    this.servers.set(name, server);
    this.background(
      server.failed.then(async (error) => {
        if (error.failure !== "replaced") throw error;
        await this.stop(name);
        await this.start(name, flags);
      }),
    );
    return server;
  }

  /** Resolves when all are ready. */
  async serve(names: readonly string[], flags?: Flags): Promise<void> {
    await Promise.all(names.map(async (name) => (await this.start(name, flags)).ready));
  }

  async stop(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const server = this.server(name);
      this.servers.delete(name);
      this.#handlers.delete(urlOf(name));
      await server.close({ transfer: false });
    }
  }

  background(work: Promise<unknown>): void {
    work.catch((error: unknown) => {
      this.#failure ??= error;
    });
  }

  async put(name: string, count = 1): Promise<void> {
    for (let left = count; left > 0; left--) {
      const key = `key-${this.keys.length}`;
      await this.server(name).services.kv.put(api.PutRequest.create({ key: utf8Bytes(key), value: utf8Bytes(key) }), AS_ROOT);
      this.keys.push(key);
    }
  }

  async keysOf(name: string): Promise<string[]> {
    const all = api.RangeRequest.create({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) });
    return (await this.server(name).services.kv.range(all, AS_ROOT)).kvs.map(({ key }) => utf8Text(key));
  }

  #dependencies(name: string): ServerDependencies {
    const { disk, stores } = this.image(name);
    const logger: Logger = {
      ...silentLogger,
      child: () => logger,
      debug: (fields) => void (name === "a" && "plan" in fields && this.plans.push(String(fields.plan))),
    };
    return {
      ...{ disk, logger, clock: this.loop.clock, defer: this.loop.defer, random: this.random },
      lockDirectories: async () => ({ confirm: () => undefined, close: async () => undefined }),
      openBackend: (directory) => stores.open(disk, directory, (kind) => void (name === "a" && this.onChange(`${kind} ${directory}`))),
    };
  }

  /** The network in memory has no URLs, so join requests go directly to their handlers. */
  #transport(name: string): PeerTransport {
    const transport: PeerTransport = this.#network.transport({ clock: this.loop.clock });
    const start = transport.start.bind(transport);
    const listen = (handlers: JoinHandlers): void => void this.#handlers.set(urlOf(name), handlers);
    transport.serveApplicant = listen;
    transport.start = (handlers) => start(handlers).then(() => listen(handlers));
    return transport;
  }

  async #replicaAddOns(names: readonly string[]): Promise<AddOns> {
    const network: JoinNetwork = {
      resolve: async () => [],
      request: async (url, request) => {
        await this.loop.after(1);
        const json = this.#handlers.get(url)?.onJoinRequest?.(JSON.stringify(request));
        return json === undefined ? { outcome: "silent", reason: "no response" } : parseResponse(json);
      },
    };
    const service = { token: "sweep", names: ["sweep"], peers: names.map(urlOf) };
    const replica = { service, bootstrap: true, ephemeral: true, failover: false, maxVoters: 7, isStandalone: false };
    const { createRecovery } = await prepareRecovery({ prepared: undefined, record: undefined, secrets: [], replica, signal: NEVER });
    return autopilotAndJoining({ network, replica, createRecovery });
  }
}
