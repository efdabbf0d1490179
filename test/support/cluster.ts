/**
 * Starts clusters in this process, with real WALs and stores in a temporary directory. The members
 * talk over an in-process network, or over sockets if they are given `peerUrl`.
 */
import { mkdtempSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as api from "../../src/api/index.ts";
import { silentLogger } from "../../src/base/logger.ts";
import { systemClock } from "../../src/base/system/clock.ts";
import type { EtcdConfig } from "../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../src/embed/start-etcd.ts";
import { MemoryNetwork } from "../../src/net/peer/index.ts";
import { freePorts } from "./free-ports.ts";
import { eventually } from "./waiting.ts";

export const text = (value: string): Uint8Array => new TextEncoder().encode(value);
export const plain = (value: Uint8Array): string => new TextDecoder().decode(value);

export interface ClusterOptions {
  /** Added to each member's configuration. */
  readonly config?: (name: string) => EtcdConfig;
  /** Where each member listens for its peers, such as {@link loopbackUrls}. */
  readonly peerUrl?: (name: string) => string;
  /** Another `startEtcd` for some members, such as one with a deliberate fault. */
  readonly starter?: (name: string) => typeof startEtcd;
}

/** The cluster's own timeouts are short. These are the product's. */
export const DEFAULT_TIMEOUTS: EtcdConfig = { heartbeatInterval: 100, electionTimeout: 1000 };

/** Starts no member by itself. {@link startCluster} starts all. */
export class TestCluster implements AsyncDisposable {
  readonly network = new MemoryNetwork({ clock: systemClock() });
  /** The founders. */
  readonly names: readonly string[];
  /** Running members only. */
  readonly members = new Map<string, EtcdServer>();
  readonly #root = mkdtempSync(join(tmpdir(), "holdfast-cluster-"));
  readonly #options: ClusterOptions;

  constructor(names: readonly string[], options: ClusterOptions = {}) {
    this.names = names;
    this.#options = options;
  }

  /** Where that member keeps its data. */
  directory(name: string): string {
    return join(this.#root, name);
  }

  peerUrl(name: string): string {
    return this.#options.peerUrl?.(name) ?? `http://${name}.test:2380`;
  }

  initialCluster(names = this.names): string {
    return names.map((name) => `${name}=${this.peerUrl(name)}`).join(",");
  }

  member(name: string): EtcdServer {
    const member = this.members.get(name);
    if (member === undefined) throw new Error(`${name} does not run`);
    return member;
  }

  configOf(name: string): EtcdConfig {
    const peers =
      this.#options.peerUrl === undefined
        ? { listenPeerUrls: [], transport: () => this.network.transport() }
        : { listenPeerUrls: this.peerUrl(name) };
    return {
      name,
      dataDir: this.directory(name),
      listenClientUrls: [],
      advertiseClientUrls: `http://${name}.test:2379`,
      initialAdvertisePeerUrls: this.peerUrl(name),
      initialCluster: this.initialCluster(),
      heartbeatInterval: 20,
      electionTimeout: 200,
      logger: silentLogger,
      ...peers,
      ...this.#options.config?.(name),
    };
  }

  /** Does not wait until the member is ready. */
  async start(name: string, more: EtcdConfig = {}): Promise<EtcdServer> {
    const member = await (this.#options.starter?.(name) ?? startEtcd)({ ...this.configOf(name), ...more });
    this.members.set(name, member);
    return member;
  }

  /** Resolves when all these members are ready. */
  async startAll(names = this.names, more: EtcdConfig = {}): Promise<EtcdServer[]> {
    const members = await Promise.all(names.map((name) => this.start(name, more)));
    await Promise.all(members.map((member) => member.ready));
    return members;
  }

  async stop(name: string): Promise<void> {
    const member = this.members.get(name);
    this.members.delete(name);
    await member?.close();
  }

  leader(): Promise<EtcdServer> {
    return eventually("a leader", () => [...this.members.values()].find((member) => member.isLeader));
  }

  async close(): Promise<void> {
    await Promise.all([...this.members.keys()].map((name) => this.stop(name)));
    await rm(this.#root, { recursive: true, force: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Resolves when all are ready. `config` is added to every member's, and `own` to that of each. */
export async function startCluster(
  names: readonly string[],
  config: EtcdConfig = {},
  own: (name: string) => EtcdConfig = () => ({}),
  starter: (name: string) => typeof startEtcd = () => startEtcd,
): Promise<TestCluster> {
  const cluster = new TestCluster(names, { config: (name) => ({ ...config, ...own(name) }), starter });
  await cluster.startAll();
  return cluster;
}

/** Gives each of up to `count` names a URL with a free port. */
export async function loopbackUrls(count: number, scheme = "http"): Promise<(name: string) => string> {
  const port = await freePorts(count);
  const names: string[] = [];
  return (name) => {
    if (!names.includes(name) && names.push(name) > count) throw new Error(`${name} needs more than ${count} ports`);
    return `${scheme}://127.0.0.1:${port + names.indexOf(name)}`;
  };
}

export async function put(member: EtcdServer, key: string, value: string): Promise<api.PutResponse> {
  return member.services.kv.put(api.PutRequest.create({ key: text(key), value: text(value) }), {});
}

export async function get(member: EtcdServer, key: string, options: { serializable?: boolean } = {}): Promise<string | undefined> {
  const request = api.RangeRequest.create({ key: text(key), serializable: options.serializable ?? false });
  const kv = (await member.services.kv.range(request, {})).kvs[0];
  return kv === undefined ? undefined : plain(kv.value);
}

export async function hashOf(member: EtcdServer, revision: number): Promise<number> {
  return (await member.services.maintenance.hashKv(api.HashKVRequest.create({ revision }), {})).hash;
}
