/**
 * Replicas of `joinCluster` in this process, with real ports and directories. `TestCluster` gives
 * its members their founders, whereas these tests are about how replicas find each other.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
// Loaded here, so that transforming the server does not count against the first test.
import "../../../src/embed/start-replica.ts";
import { type JoinConfig, type JoinOptions, joinCluster, type Replica } from "../../../src/index.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";

export const LONG = { timeout: 240_000 };

export class Deployment {
  readonly root = mkdtempSync(join(tmpdir(), "holdfast-replicas-"));
  readonly #ending = new AbortController();
  readonly #started: Promise<Replica>[] = [];
  #port = 0;

  static async create(): Promise<Deployment> {
    const deployment = new Deployment();
    deployment.#port = await freePorts(8);
    onTestFinished(async () => {
      deployment.#ending.abort();
      await Promise.allSettled(deployment.#started.map(async (replica) => (await replica).close()));
      rmSync(deployment.root, { recursive: true, force: true });
    }, 60_000);
    return deployment;
  }

  address(at: number): string {
    return `127.0.0.1:${this.#port + at}`;
  }

  dataDir(at: number): string {
    return join(this.root, String(at));
  }

  /** It needs no `init`, unless `bootstrap` is given, even as undefined. */
  join(config: JoinConfig, options: JoinOptions = {}): Promise<Replica> {
    const replica = joinCluster({ dataDir: this.dataDir(0), bootstrap: true, ...config }, { signal: this.#ending.signal, ...options });
    this.#started.push(replica);
    return replica;
  }

  /** Starts replica `at` with the given replicas as its peers. */
  start(at: number, peers: readonly number[], config: JoinConfig = {}, options: JoinOptions = {}): Promise<Replica> {
    return this.join(
      { peers: peers.map((peer) => this.address(peer)), address: this.address(at), dataDir: this.dataDir(at), ...config },
      options,
    );
  }

  /** Starts a replica, and cancels the start once it waits for a reason that contains `text`. */
  reasonToWait(at: number, peers: readonly number[], text: string, config: JoinConfig = {}): Promise<unknown> {
    const cancel = new AbortController();
    const onStatus = (status: string): void => void (status.includes(text) && cancel.abort(status));
    return this.start(at, peers, config, { onStatus, signal: AbortSignal.any([cancel.signal, this.#ending.signal]) }).catch(
      (reason: unknown) => reason,
    );
  }

  /** Starts a replica, and resolves once it waits for a reason that contains `text`. */
  async waiting(at: number, peers: readonly number[], text: string, config: JoinConfig = {}): Promise<AsyncDisposable> {
    const cancel = new AbortController();
    const reasons: string[] = [];
    const signal = AbortSignal.any([cancel.signal, this.#ending.signal]);
    const start = this.start(at, peers, config, { onStatus: (status) => reasons.push(status), signal });
    const ended = start.catch((error: unknown) => reasons.push(String(error)));
    await eventually(
      () => reasons.some((reason) => reason.includes(text)),
      () => `"${text}" is among ${JSON.stringify(reasons)}`,
    );
    return {
      async [Symbol.asyncDispose]() {
        cancel.abort();
        await ended;
      },
    };
  }

  async untilVoters(asked: Replica, expected: readonly number[]): Promise<void> {
    const wanted = expected.map((at) => `http://${this.address(at)}`).sort();
    await eventually(`the voters are ${wanted}`, async () => {
      const members = await asked.client.cluster.members();
      return String(members.map(({ peerUrls, isLearner }) => (isLearner ? "learner" : peerUrls[0])).sort()) === String(wanted);
    });
  }
}

export const read = async (replica: Replica, key: string): Promise<string | undefined> => (await replica.client.get(key))?.value;
