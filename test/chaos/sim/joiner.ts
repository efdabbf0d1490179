/**
 * Starts members as `holdfast join` does. The decision between founding and joining is the real
 * `findOrCreateCluster`. This file replaces its sockets, and mirrors the few steps that
 * `startInCluster` takes around it with Node's file functions: resuming a founding, and asking for
 * the promotion.
 */
import * as api from "../../../src/api/index.ts";
import type { Clock } from "../../../src/base/clock.ts";
import type { Disk } from "../../../src/base/disk.ts";
import type { ClusterId } from "../../../src/base/ids.ts";
import type { Logger } from "../../../src/base/logger.ts";
import type { ClusterClient } from "../../../src/client/index.ts";
import { type FindClusterOptions, findOrCreateCluster } from "../../../src/embed/joining/find-cluster.ts";
import type { PeerHandlers } from "../../../src/peer/index.ts";
import type { CallContext, Services } from "../../../src/server/services/services.contract.ts";
import { holdsMember } from "../../../src/server/start/holds-member.ts";
import type { Dice } from "./dice.ts";
import { CLUSTER_TOKEN, DATA, type Life, LOG, type Machine } from "./machine.ts";
import type { World } from "./world.ts";

const ASK_MS = 2000;
const CALL_MS = 5000;
const REDIAL_MS = 1000;
const PROMOTE_PAUSE_MS = 500;

export class Joiner {
  readonly #world: World;
  readonly #founders: number;
  readonly #dice: Dice;
  /** What answers on the peer port of a process that has no place yet. */
  readonly #waiting = new WeakMap<Life, PeerHandlers>();
  /** From the decision to found until the cluster serves. */
  readonly #founding = new Set<Machine>();
  #clusterId: ClusterId | undefined;

  /** The first `founders` machines are named on every command line. */
  constructor(world: World, founders: number) {
    this.#world = world;
    this.#founders = founders;
    this.#dice = world.random(81, 0);
  }

  /** Sets the machine's cluster flags for this start. */
  async place(machine: Machine, life: Life, ports: { disk: Disk; clock: Clock; logger: Logger }): Promise<void> {
    const world = this.#world;
    const { name, url } = machine;
    if (await holdsMember({ dataDirectory: DATA, walDirectory: LOG }, ports)) {
      machine.initialCluster = [{ name, urls: [url] }];
      machine.initialState = this.#founding.has(machine) ? "new" : "existing";
      return;
    }
    machine.memberId = undefined;
    const place = await findOrCreateCluster(
      {
        ...ports,
        config: { name, initialAdvertisePeerUrls: [url], initialClusterToken: CLUSTER_TOKEN },
        founders: world.machines.slice(0, this.#founders).map((founder) => founder.url),
        others: this.#others(machine, life),
        transport: { start: async (handlers) => this.#listen(machine, life, handlers), close: async () => void this.#waiting.delete(life) },
        random: life.random,
      },
      new AbortController().signal,
    );
    machine.initialCluster = place.initialCluster.split(",").map((member) => {
      const [memberName = "", ...urls] = member.split("=");
      return { name: memberName, urls };
    });
    machine.initialState = place.initialClusterState;
    machine.token = place.initialClusterToken ?? CLUSTER_TOKEN;
    if (place.initialClusterState === "existing") {
      this.#founding.delete(machine);
      if (!machine.isOutsider) world.recovery.forget(machine);
      return;
    }
    this.#founding.add(machine);
    // A founder that lost its disk and hears from no member cannot know that the cluster exists.
    if (world.log.length > 0) machine.isOutsider = true;
  }

  /** H2: a cluster that is founded a second time must not pass for the first. */
  identified(machine: Machine, clusterId: ClusterId): void {
    if (!machine.isOutsider) this.#clusterId = clusterId;
    else if (this.#founding.has(machine) && clusterId === this.#clusterId) {
      this.#world.violate("H2", `${machine.name} founds a second cluster with the id of the first`);
    }
  }

  /** Called when the member serves. */
  async becomeVoter(machine: Machine, life: Life): Promise<void> {
    this.#founding.delete(machine);
    while (life.server?.isLearner === true) {
      const request = api.MemberPromoteRequest.create({ id: life.server.memberId });
      const endpoints = life.server.state.membership.list().flatMap(({ id, clientUrls }) => (id === request.id ? [] : clientUrls));
      const promoting = this.#call(machine, life, endpoints, (services, context) => services.cluster.memberPromote(request, context));
      await Promise.allSettled([promoting]);
      await this.#sleep(life, PROMOTE_PAUSE_MS);
    }
  }

  /** Members dial every URL in their member list, again and again. */
  #listen(machine: Machine, life: Life, handlers: PeerHandlers): void {
    this.#waiting.set(life, handlers);
    const redial = (): void => {
      if (!this.#waiting.has(life)) return;
      for (const other of this.#world.machines) {
        const listsIt = other.server?.state.membership.list().some(({ peerUrls }) => peerUrls.includes(machine.url)) === true;
        if (listsIt && this.#connects(other, machine)) handlers.onOtherCluster?.([other.url]);
      }
      this.#world.scheduler.after(REDIAL_MS, redial, life);
    };
    this.#world.scheduler.after(this.#dice.below(REDIAL_MS), redial, life);
  }

  #others(machine: Machine, life: Life): FindClusterOptions["others"] {
    const world = this.#world;
    return {
      find: async (urls) => {
        const answers = await Promise.all(urls.map((url) => world.fetchMembers(machine, url, ASK_MS)));
        return answers.filter((answer) => answer !== undefined).sort((a, b) => b.appliedIndex - a.appliedIndex)[0];
      },
      version: async (url) => {
        const other = world.machines.find((one) => one.answersAt(url));
        const isReached = other !== undefined && this.#connects(machine, other);
        await this.#sleep(life, isReached ? 1 : ASK_MS);
        const handlers = isReached && other.life !== undefined ? this.#waiting.get(other.life) : undefined;
        return handlers === undefined ? undefined : JSON.parse(handlers.versionJson());
      },
      call: (endpoints, act, signal) => act(this.#clusterClient(machine, life, endpoints), { signal }),
    };
  }

  /**
   * The calls that `findOrCreateCluster` makes. The client's results have the fields of the
   * responses.
   */
  #clusterClient(machine: Machine, life: Life, endpoints: readonly string[]): ClusterClient {
    const call = <T>(work: (services: Services, context: CallContext) => Promise<T>): Promise<T> =>
      this.#call(machine, life, endpoints, work);
    const client: Pick<ClusterClient, "members" | "addMember" | "removeMember"> = {
      members: () =>
        call(
          async ({ cluster }, context) => (await cluster.memberList(api.MemberListRequest.create({ linearizable: true }), context)).members,
        ),
      addMember: ({ peerUrls, isLearner }) =>
        call(({ cluster }, context) =>
          cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: [...peerUrls], isLearner: isLearner === true }), context),
        ),
      removeMember: (id) =>
        call(({ cluster }, context) => cluster.memberRemove(api.MemberRemoveRequest.create({ id: id as bigint }), context)),
    };
    return client as ClusterClient;
  }

  /** Never settles if the process dies meanwhile. */
  async #call<T>(
    machine: Machine,
    life: Life,
    endpoints: readonly string[],
    work: (services: Services, context: CallContext) => Promise<T>,
  ): Promise<T> {
    const reachable = this.#world.machines.filter((one) => endpoints.some((url) => one.answersAt(url)) && this.#connects(machine, one));
    const result = reachable.length === 0 ? undefined : await this.#world.call(this.#dice, this.#dice.pick(reachable), CALL_MS, work);
    await this.#sleep(life, 1);
    if (result?.ok !== true) throw new Error(result?.reason ?? "no endpoint can be reached");
    return result.value;
  }

  #connects(from: Machine, to: Machine): boolean {
    const { links, now } = this.#world;
    const runs = ({ life }: Machine): boolean => life !== undefined && life.blockedUntil <= now;
    return runs(from) && runs(to) && !links.isBlocked(from.index, to.index) && !links.isBlocked(to.index, from.index);
  }

  #sleep(life: Life, ms: number): Promise<void> {
    return new Promise((resolve) => void this.#world.scheduler.after(ms, resolve, life));
  }
}
