/**
 * A client that stays with one member during a trial. It writes, reads and renews a lease at a
 * fixed rate.
 */
import * as api from "../../../src/api/index.ts";
import type { Dice } from "./dice.ts";
import type { Op } from "./history.ts";
import { perform, writeNothing } from "./kv-client.ts";
import type { Machine } from "./machine.ts";
import { bytesOf } from "./model.ts";
import type { World } from "./world.ts";

/** Client numbers of probes, plus the machine's index. */
const FIRST_NUMBER = 800;
const TIMEOUT_MS = 30_000;

export type ProbeKind = "write" | "read" | "keep-alive";

export interface ProbeCall {
  readonly kind: ProbeKind;
  readonly sentAt: number;
  /** Infinite while there is no response. */
  endedAt: number;
  ok: boolean;
}

export class Probe {
  readonly machine: Machine;
  readonly calls: ProbeCall[] = [];
  /** When a keep-alive first reported that the lease is gone. */
  leaseLostAt: number | undefined;
  /** Undefined if the grant was rejected, as it is when the space quota is used up. */
  lease: bigint | undefined;
  #secondLease: bigint | undefined;
  readonly #world: World;
  readonly #dice: Dice;
  readonly #at: { readonly client: number; readonly machine: Machine; readonly timeoutMs: number };

  constructor(world: World, machine: Machine, dice: Dice) {
    this.#world = world;
    this.machine = machine;
    this.#dice = dice;
    this.#at = { client: FIRST_NUMBER + machine.index, machine, timeoutMs: TIMEOUT_MS };
  }

  async grant(ttl: number): Promise<void> {
    const [first, second] = [this.#grant(1n, ttl), this.#grant(2n, 2 * ttl)];
    // The first lease needs keep-alives while the second grant is pending.
    this.lease = await first;
    this.#secondLease = await second;
  }

  /** Revokes the second lease and then renews it. The lease checks (L6) judge the response. */
  async renewRevoked(): Promise<void> {
    const id = this.#secondLease;
    if (id === undefined) return;
    const request = api.LeaseRevokeRequest.create({ id });
    await perform(this.#world, this.#dice, this.#at, { kind: "revoke", request }, (services, context) =>
      services.lease.leaseRevoke(request, context),
    );
    await this.#world.sleep(2);
    await this.#keepAlive(id);
  }

  async #grant(number: bigint, ttl: number): Promise<bigint | undefined> {
    const request = api.LeaseGrantRequest.create({ id: BigInt(this.#at.client) * 1_000_000n + number, ttl });
    const granted = await perform(this.#world, this.#dice, this.#at, { kind: "grant", request }, (services, context) =>
      services.lease.leaseGrant(request, context),
    );
    return granted.response?.id;
  }

  /** Sends one request of each kind, without waiting for earlier ones. */
  send(): void {
    const world = this.#world;
    this.#record("write", writeNothing(world, this.#dice, this.#at, this.calls.length));
    const request = api.RangeRequest.create({ key: bytesOf("k00") });
    const read = perform(world, this.#dice, this.#at, { kind: "range", request }, (services, context) =>
      services.kv.range(request, context),
    );
    this.#record("read", read);
    if (this.lease !== undefined) this.#record("keep-alive", this.#keepAlive(this.lease));
  }

  async #keepAlive(id: bigint): Promise<Op> {
    const request = api.LeaseKeepAliveRequest.create({ id });
    const op = await perform(this.#world, this.#dice, this.#at, { kind: "keepalive", request }, (services, context) =>
      services.lease.leaseKeepAlive(request, context),
    );
    if (id === this.lease && op.response?.ttl === 0) this.leaseLostAt ??= this.#world.now;
    return op;
  }

  #record(kind: ProbeKind, operation: Promise<Op>): void {
    const call: ProbeCall = { kind, sentAt: this.#world.now, endedAt: Number.POSITIVE_INFINITY, ok: false };
    this.calls.push(call);
    void operation.then(({ outcome }) => {
      call.endedAt = this.#world.now;
      call.ok = outcome === "ok";
    });
  }
}

/** The longest time from `from` to `to` in which no call of that kind succeeded. */
export function longestOutage(calls: readonly ProbeCall[], kind: ProbeKind, from: number, to: number): number {
  const successes = calls.filter((call) => call.kind === kind && call.ok && call.endedAt > from && call.endedAt < to);
  const times = [from, ...successes.map(({ endedAt }) => endedAt).sort((a, b) => a - b), to];
  return Math.max(...times.slice(1).map((time, at) => time - (times[at] as number)));
}
