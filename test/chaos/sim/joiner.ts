/**
 * Carries the join protocol between machines, for standbys and for members that start as `holdfast
 * join` does. It checks what a founder without its data does:
 *
 * - H2: a cluster that is founded a second time does not pass for the first.
 * - H3: a founder that a running member has reached while it listened does not serve alone.
 */

import {
  type JoinNetwork,
  type JoinRequest,
  type JoinResponse,
  parseResponse,
  type ReplicaConfig,
} from "../../../src/add-ons/joining/protocol.ts";
import type { ClusterId } from "../../../src/base/ids.ts";
import type { JoinHandlers, PeerTransport } from "../../../src/net/peer/index.ts";
import { LISTEN_MS } from "../../../src/server/member/peers.ts";
import { CLUSTER_TOKEN, type Life, type Machine } from "./machine.ts";
import type { World } from "./world.ts";

/** The founder's clock may be fast. */
const LISTENS_MS = 0.8 * LISTEN_MS;

export class Joiner {
  readonly #world: World;
  /** What responds on the peer port of each process, and since when. */
  readonly #ports = new WeakMap<Life, { readonly handlers: JoinHandlers; readonly since: number }>();
  readonly #applicants = new WeakSet<Life>();
  readonly #reached = new WeakSet<Life>();
  readonly #admitted = new Set<Machine>();
  #clusterId: ClusterId | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  /** The first machines are named on every command line. One other peer alone would be rejected. */
  replicaOf(machine: Machine): ReplicaConfig | undefined {
    const { plan, machines } = this.#world;
    if (plan.joinFounders === undefined) return undefined;
    const founders = machines.slice(0, plan.joinFounders);
    const peers = [...new Set(founders.length === 1 ? [...founders, machine] : founders)].map(({ url }) => url);
    return {
      service: { token: CLUSTER_TOKEN, names: [], peers },
      bootstrap: true,
      ephemeral: true,
      failover: false,
      maxVoters: 7,
      isStandalone: false,
    };
  }

  listening(machine: Machine, transport: PeerTransport): PeerTransport {
    const life = machine.life as Life;
    const start = transport.start.bind(transport);
    transport.serveApplicant = (handlers) => {
      if (this.replicaOf(machine) !== undefined) machine.memberId = undefined;
      this.#admitted.delete(machine);
      this.#applicants.add(life);
      this.#ports.set(life, { handlers, since: this.#world.now });
    };
    transport.start = (handlers) => {
      this.#ports.set(life, { handlers, since: this.#applicants.has(life) ? Number.NEGATIVE_INFINITY : this.#world.now });
      if (!machine.listensBeforeFounding) return start(handlers);
      const onStamp: typeof handlers.onStamp = (from, stamp) => {
        if (stamp?.includes('"published":"urls"') === true && machine.server === undefined) this.#noteReached(life);
        handlers.onStamp?.(from, stamp);
      };
      return start({ ...handlers, onStamp });
    };
    return transport;
  }

  network(from: Machine): JoinNetwork {
    return { request: (url, request, timeoutMs) => this.#request(from, url, request, timeoutMs), resolve: async () => [] };
  }

  identified(machine: Machine, life: Life, clusterId: ClusterId): void {
    const world = this.#world;
    if (world.plan.joinFounders === undefined) return;
    const founds = this.#applicants.has(life) && !this.#admitted.has(machine);
    if (world.log.length === 0) this.#clusterId = clusterId;
    else if (clusterId !== this.#clusterId) machine.isOutsider = true;
    else if (founds) world.violate("H2", `${machine.name} founds a second cluster with the id of the first`);
    const founders = world.machines.slice(0, world.plan.joinFounders);
    if (founds && machine.isOutsider && founders.some(({ damaged }) => !damaged)) {
      world.violate("H3", `${machine.name} founds a second cluster, although another founder has its data`);
    }
  }

  serves(machine: Machine, life: Life): void {
    if (machine.isOutsider && this.#reached.has(life))
      this.#world.violate("H3", `${machine.name} serves alone, although a member has reached it`);
  }

  #noteReached(life: Life): void {
    if (this.#world.now - (this.#ports.get(life)?.since ?? 0) < LISTENS_MS) this.#reached.add(life);
  }

  async #request(from: Machine, url: string, request: JoinRequest, timeoutMs: number): Promise<JoinResponse> {
    const world = this.#world;
    const life = from.life;
    const wait = (ms: number): Promise<void> => new Promise((resolve) => void (life && world.scheduler.after(ms, resolve, life)));
    const to = world.machines.find((machine) => machine.answersAt(url));
    await wait(1);
    const receiver =
      to?.life !== undefined && to.life.blockedUntil <= world.now && !world.links.isBlocked(from.index, to.index) ? to.life : undefined;
    const json = receiver && this.#ports.get(receiver)?.handlers.onJoinRequest?.(JSON.stringify(request));
    if (
      receiver !== undefined &&
      json !== undefined &&
      request.member !== undefined &&
      !from.isOutsider &&
      this.#applicants.has(receiver)
    ) {
      this.#noteReached(receiver);
    }
    if (to === undefined || json === undefined || world.links.isBlocked(to.index, from.index)) {
      await wait(timeoutMs);
      return { outcome: "silent", reason: "no response" };
    }
    await wait(1);
    const response = parseResponse(json);
    if (response.outcome !== "join") return response;
    if (world.recovery.hasOwnHistory(from)) world.violate("P5", `${from.name} is admitted, although its data has another history`);
    this.#admitted.add(from);
    // It will be healed like a member that has lost its log.
    world.recovery.lost(from, "lose-log");
    return response;
  }

  /** Does what the embedded member's supervisor does when the member reports that it was replaced. */
  async restart(machine: Machine, life: Life): Promise<void> {
    const world = this.#world;
    world.count("rejoin as standby");
    life.isStopping = true;
    world.autopilot?.replaced.add(machine);
    await life.server?.close({ transfer: false }).catch(() => undefined);
    if (life.dead) return;
    machine.kill("kill");
    world.startIn(machine, 1000);
  }
}
