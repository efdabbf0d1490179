/** A rolling upgrade from the newest release under load, and the rollback. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { RELEASED_CHECKOUT, RELEASED_MISSING, releasedServer } from "../../released/checkout.ts";
import { PREVIOUS_RELEASE } from "../../released/releases.ts";
import type { Member, ProcessCluster } from "../../support/process-cluster.ts";
import { prose } from "../../support/segment-machine.ts";
import type { ServerKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import { isLinearizable, now } from "../history.ts";
import type { LeaseLoad } from "../lease-load.ts";
import { type Scenario, ScenarioSkipped, type Stage } from "../scenario.ts";
import type { Load } from "../verify.ts";
import { killLeader, RECEIVED_SNAPSHOT } from "./kill.ts";
import { shrink } from "./membership.ts";
import { endure, QUICK_FAULTS } from "./partition.ts";

/** A short log, so that a member that misses `SNAPSHOT_WRITES` needs a snapshot. */
const FLAGS = ["--snapshot-count", "200", "--snapshot-catchup-entries", "100"];
const SNAPSHOT_WRITES = 400;
const DEADLINE_MS = 60_000;
/** Enough for a segment's dictionary. */
const DOCUMENTS = { count: 60, bytes: 8000 };

export function releasedKind(): ServerKind {
  if (RELEASED_CHECKOUT === undefined) throw new ScenarioSkipped(RELEASED_MISSING);
  const server = join(RELEASED_CHECKOUT, "dist/cli/holdfast.cjs");
  if (!existsSync(server)) throw new Error(`there is no ${server}: run "npm ci" in ${RELEASED_CHECKOUT}`);
  return releasedServer(RELEASED_CHECKOUT);
}

class MixedCluster {
  readonly #stage: Stage;
  readonly #released: ServerKind;
  readonly #cluster: ProcessCluster;
  readonly #load: Load;
  readonly #leases: LeaseLoad;
  #documents = 0;

  /** The cluster runs the release and is serving. */
  constructor(stage: Stage, cluster: ProcessCluster) {
    this.#stage = stage;
    this.#released = cluster.kind;
    this.#cluster = cluster;
    const founders = cluster.list;
    const endpoint = (client: number) => (founders[client % founders.length] as Member).endpoint;
    this.#load = stage.load(cluster, {
      clients: 9,
      deadlineMs: 6000,
      endpoint,
      others: ["document/"],
      onEvent: (...event) => this.#leases.onEvent(...event),
    });
    this.#leases = stage.leaseLoad({ holders: 6, history: this.#load.workload.history, endpoint });
  }

  #version(member: Member): string {
    return (member.kind ?? this.#released) === this.#released ? "old" : "new";
  }

  /** Restarts one member on its data with the other version. */
  async switchVersion(member: Member, kind: ServerKind): Promise<void> {
    await this.#putDocuments();
    // Data must open after a crash of the other version, too.
    if (this.#stage.random.chance({ of: 1, outOf: 3 })) await this.#cluster.kill(member);
    else this.#stage.require(await this.#cluster.stop(member), `${member.name} did not shut down gracefully`);
    member.kind = kind;
    this.#cluster.launch(member);
    await this.#cluster.untilServing();
    this.#stage.note(`members: ${this.#cluster.list.map((one) => this.#version(one)).join(", ")}`);
    await this.#everyMemberServes();
  }

  /** The load's own values are too small to be compressed. The final comparison of hashes covers these. */
  async #putDocuments(): Promise<void> {
    for (let n = 0; n < DOCUMENTS.count; n += 1) {
      const value = Buffer.from(prose(this.#stage.random, DOCUMENTS.bytes)).toString("base64");
      await eventually(
        "a document is stored",
        () => this.#cluster.call(this.#cluster.first, "/v3/kv/put", { key: btoa(`document/${this.#documents++}`), value }),
        DEADLINE_MS,
      );
    }
  }

  /** A member of each version takes the lead and loses it in several ways. */
  async exercise(): Promise<void> {
    const [stage, cluster, load] = [this.#stage, this.#cluster, this.#load];
    const leaders = new Map(cluster.list.map((member) => [this.#version(member), member]));
    for (const [version, leader] of leaders) {
      await cluster.leadBy(leader);
      await this.#everyMemberServes();
      const other = cluster.list.find((member) => this.#version(member) !== version);
      if (other !== undefined) {
        await this.#catchUpBySnapshot(other);
        await cluster.leadBy(leader);
        await this.#addAndRemove(other.kind ?? this.#released);
      }
      await cluster.leadBy(leader);
      await endure(stage, cluster, load, QUICK_FAULTS[stage.random.below(QUICK_FAULTS.length)] as (typeof QUICK_FAULTS)[number]);
      await cluster.leadBy(leader);
      await cluster.start(cluster.member((await killLeader(stage, cluster, load)).name));
      await this.#everyMemberServes();
    }
  }

  /** Each member, and so each follower, acknowledges a new write and a new linearizable read. */
  async #everyMemberServes(): Promise<void> {
    const since = now();
    await this.#load.progress(60);
    for (const { name, isRunning, process } of this.#cluster.list) {
      this.#stage.require(isRunning, `${name} has exited:\n${process?.output().slice(-1500)}`);
      for (const kind of ["put", "range"]) {
        const served = (): boolean =>
          this.#load.workload.history.some(
            ({ member, call, outcome, exchange }) =>
              call > since && member === name && outcome === "yes" && exchange.kind === kind && isLinearizable(exchange),
          );
        await eventually(`${name} serves a linearizable ${kind}`, served, DEADLINE_MS);
      }
    }
  }

  async #catchUpBySnapshot(follower: Member): Promise<void> {
    // The leader may still have the entries in its log. The follower then stays away for longer.
    for (let attempt = 1; attempt <= 4; attempt += 1) {
      await this.#cluster.stop(follower);
      await this.#load.progress(attempt * SNAPSHOT_WRITES);
      await this.#cluster.start(follower);
      await this.#everyMemberServes();
      if (follower.process?.output().includes(RECEIVED_SNAPSHOT) === true) return;
    }
    this.#stage.require(false, `${follower.name} never needed a snapshot`);
  }

  /** A member without data joins under a leader of the other version. */
  async #addAndRemove(kind: ServerKind): Promise<void> {
    const member = await eventually("a member is added", () => this.#cluster.add(this.#cluster.first), DEADLINE_MS);
    member.kind = kind;
    await this.#cluster.start(member);
    await shrink(this.#stage, this.#cluster, this.#load, member);
  }

  async judge(): Promise<void> {
    const leases = this.#leases;
    await leases.stop();
    await eventually("the leases expire", () => leases.attachedLeft === 0, DEADLINE_MS);
    this.#stage.note(`${leases.count} leases, ${leases.ended} expired`);
    const verdict = await this.#load.verdict();
    this.#stage.requireGood({ ...verdict, violations: [...verdict.violations, ...leases.violations()] });
    this.#stage.require(leases.ended > 0, "no lease has expired");
  }
}

export const UPGRADE_SCENARIOS: readonly Scenario[] = [
  {
    name: "rolling-upgrade",
    about: `three members of ${PREVIOUS_RELEASE} are upgraded one by one under load and rolled back; in every mix each version leads, sends a snapshot, admits a member, is cut off and is killed`,
    quick: false,
    async run(stage) {
      const released = releasedKind();
      const cluster = stage.cluster(3, { kind: released, flags: FLAGS, proxies: true, secure: stage.sometimesSecure() });
      await cluster.startAll();
      const mixed = new MixedCluster(stage, cluster);
      let exercises = stage.rounds(1, 6);
      for (const kind of [stage.kind, released]) {
        const waiting = cluster.list;
        while (waiting.length > 0) {
          const [member] = waiting.splice(stage.random.below(waiting.length), 1);
          await mixed.switchVersion(member as Member, kind);
          if (exercises-- > 0) await mixed.exercise();
        }
      }
      await mixed.judge();
    },
  },
];
