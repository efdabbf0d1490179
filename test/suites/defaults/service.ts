/**
 * Runs the guide's program and the network client. The program takes no address, so each replica
 * needs a machine of its own. It also takes none of the flags of `ProcessCluster`.
 */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import { holdfastutl } from "../../support/operator.ts";
import { eventually } from "../../support/waiting.ts";
import type { NamedMachines } from "../examples/machines.ts";
import { Participant } from "./participant.ts";
import { until } from "./until.ts";

export interface Replica {
  readonly at: number;
  readonly process: Participant;
  /** The program's own HTTP server. */
  readonly url: string;
  /** For the checks. It reaches only this replica. */
  readonly client: EtcdClient;
}

export class Service {
  /** Also those that have ended. */
  readonly participants: Participant[] = [];
  /** The ready replicas, the oldest first. */
  replicas: readonly Replica[] = [];
  readonly #machines: NamedMachines;
  readonly #directory: string;
  readonly #backupUrl: string;
  readonly #secret = randomBytes(32).toString("hex");

  /** `directory` contains the project. */
  constructor(machines: NamedMachines, directory: string) {
    this.#machines = machines;
    this.#directory = directory;
    this.#backupUrl = pathToFileURL(join(directory, "backup")).href;
  }

  get running(): Participant[] {
    return this.participants.filter(({ isRunning }) => isRunning);
  }

  get client(): EtcdClient {
    return this.replicas[0]?.client ?? assert.fail("no replica is ready");
  }

  /** The first deployment. */
  async create(): Promise<void> {
    await holdfastutl(["init", this.#backupUrl]);
    await Promise.all([0, 1, 2].map((at) => this.start(at)));
  }

  async startNetworkClient(): Promise<Participant> {
    const command = [process.execPath, join(this.#directory, "client.mjs")];
    const participant = new Participant(this.#directory, "client", command, { env: { CLUSTER_SECRET: this.#secret } });
    this.participants.push(participant);
    await participant.untilWatching();
    return participant;
  }

  /** Resolves when the guide's readiness probe succeeds. The replica has a new address. */
  async start(at: number, name = `app-${at}`): Promise<Replica> {
    const { command, url } = await this.#machines.boot(at);
    const cwd = this.#diskOf(at);
    mkdirSync(cwd);
    const env = {
      PATH: process.env.PATH,
      NODE_ENV: "production",
      PEERS_DNS: "app",
      CLUSTER_SECRET: this.#secret,
      BACKUP_URL: this.#backupUrl,
    };
    const words = [...command, process.execPath, join(this.#directory, "app.mjs")];
    const participant = new Participant(this.#directory, name, words, { cwd, env });
    this.participants.push(participant);
    await eventually(`${name} is ready`, () => pageAt(url));
    await participant.untilWatching();
    const client = createClient({ endpoints: [`https://${this.#machines.addressOf(at)}:2379`], secret: this.#secret });
    const replica = { at, process: participant, url, client };
    this.replicas = [...this.replicas, replica];
    return replica;
  }

  /** Ends the process, and deletes its machine and its disk. */
  async remove(replica: Replica, how: "stop" | "kill"): Promise<void> {
    this.replicas = this.replicas.filter((other) => other !== replica);
    replica.client.close();
    await replica.process[how]();
    await this.#machines.halt(replica.at);
    rmSync(this.#diskOf(replica.at), { recursive: true });
  }

  async leader(): Promise<Replica> {
    return until("a replica is the leader", async () => {
      const statuses = await Promise.all(this.replicas.map(({ client }) => client.maintenance.status()));
      return this.replicas[statuses.findIndex(({ header, leader }) => header?.memberId === leader)] ?? false;
    });
  }

  #diskOf(at: number): string {
    return join(this.#directory, `disk-${at}`);
  }
}

export async function pageAt(url: string): Promise<string> {
  const response = await fetch(url, { headers: { connection: "close" }, signal: AbortSignal.timeout(10_000) });
  const text = await response.text();
  assert(response.ok, `${url} responds with ${response.status}: ${text}`);
  return text;
}
