/** A single-member server for tests. */

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { performance } from "node:perf_hooks";
import { nextTurn } from "../base/system/next-turn.ts";
import type { EtcdClient } from "../client/index.ts";
import { FLAG, OptionNames } from "../client/index.ts";
import type { EtcdConfig } from "../config/index.ts";
import { startEtcd } from "../embed/start.ts";
import type { EtcdServer } from "../embed/start-etcd.ts";
import { fixture, type Hooks } from "./fixture.ts";
import { adviceForSetting } from "./options.ts";
import { VirtualClock } from "./virtual-clock.ts";

export interface TestEtcdOptions {
  /**
   * Stores data in a temporary directory instead of memory, so that the server can be restarted.
   * The data is discarded on close either way. Default false.
   */
  readonly onDisk?: boolean | undefined;
  /** Also listens on a free port of 127.0.0.1: see `endpoints`. Default false. */
  readonly listen?: boolean | undefined;
  /** Additional configuration for the member. */
  readonly config?: EtcdConfig | undefined;
}

/** How long `advance` waits for the proposals that it triggered. */
const SETTLE_MS = 5000;

/** A running server with its client. */
export class TestEtcd {
  /** The server's clock. It runs in real time and can be moved forward with {@link advance}. */
  readonly clock: VirtualClock;
  readonly #options: TestEtcdOptions;
  readonly #directory: string | undefined;
  #server: EtcdServer;
  #closed: Promise<void> | undefined;

  /** @internal Use {@link startTestEtcd} instead. */
  constructor(options: TestEtcdOptions, clock: VirtualClock, directory: string | undefined, server: EtcdServer) {
    this.#options = options;
    this.clock = clock;
    this.#directory = directory;
    this.#server = server;
  }

  get server(): EtcdServer {
    return this.#server;
  }

  /** An in-process client. {@link restart} replaces it. */
  get client(): EtcdClient {
    return this.#server.client;
  }

  /** The URLs for network clients. Empty unless `listen` is set. */
  get endpoints(): readonly string[] {
    return this.#server.clientUrls;
  }

  /**
   * Advances the clock of the server and its client, and waits until expired leases are revoked.
   *
   * The clock also runs in real time, so it moves a little further than `ms`. Once 5,000 timers
   * have fired without a write to the store, short timers are delayed by up to `ms / 5000`: 17
   * seconds for a day. Keeping a deadline lease alive slows the call down, because it sends every
   * keep-alive.
   *
   * Each running handler that takes over two real seconds halves the wait for later ones, so
   * handlers that never end cost about four seconds together. A long advance restores that wait.
   */
  async advance(ms: number): Promise<void> {
    await this.clock.advance(ms);
    const endMs = performance.now() + SETTLE_MS;
    while (this.#server.server.pendingProposals > 0 && performance.now() < endMs) await nextTurn();
  }

  /** Restarts the server with the same data. Requires `onDisk`. */
  async restart(): Promise<void> {
    if (this.#directory === undefined) throw new Error("an in-memory server cannot be restarted; start it with onDisk: true");
    await this.#server.close();
    this.#server = await startMember(this.#options, this.clock, this.#directory);
  }

  /** Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    await this.#server.close();
    if (this.#directory !== undefined) await rm(this.#directory, { recursive: true, force: true });
  }
}

/** Starts a test server. Close it with `await etcd.close()`, or use `await using`. */
export async function startTestEtcd(options: TestEtcdOptions = {}): Promise<TestEtcd> {
  new OptionNames<TestEtcdOptions>({ onDisk: FLAG, listen: FLAG, config: true }, adviceForSetting).check("startTestEtcd", options);
  const clock = new VirtualClock();
  const directory = options.onDisk === true ? await mkdtemp(join(tmpdir(), "holdfast-test-")) : undefined;
  try {
    return new TestEtcd(options, clock, directory, await startMember(options, clock, directory));
  } catch (error) {
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
    throw error;
  }
}

/**
 * Runs a server for all tests of a file or suite. Write `const etcd = useTestEtcd({ before:
 * beforeAll, after: afterAll });` and use `etcd().client` in the tests.
 */
export function useTestEtcd(hooks: Hooks, options?: TestEtcdOptions): () => TestEtcd {
  return fixture(hooks, () => startTestEtcd(options));
}

async function startMember(options: TestEtcdOptions, clock: VirtualClock, directory: string | undefined): Promise<EtcdServer> {
  const server = await startEtcd({
    name: "test",
    listenClientUrls: options.listen === true ? ["http://127.0.0.1:0"] : [],
    listenPeerUrls: [],
    // These tests do not simulate power loss, so fsync is unnecessary.
    ...(directory === undefined ? { inMemory: true } : { dataDir: join(directory, "data"), unsafeNoFsync: true }),
    clock,
    ...options.config,
  });
  try {
    await server.ready;
  } catch (error) {
    await server.close();
    throw error;
  }
  return server;
}
