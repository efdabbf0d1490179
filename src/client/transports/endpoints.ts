/**
 * Load balancing and failover. Healthy endpoints are used round-robin. A failed endpoint is retried
 * after an exponential backoff with jitter.
 */

import { backoffMs } from "../../base/async/backoff.ts";
import type { Clock } from "../../base/clock.ts";
import { ClosedError, InvalidUseError } from "../errors.ts";
import type { Channel } from "./transport.ts";

const BACKOFF_FIRST_MS = 50;
const BACKOFF_MAX_MS = 2000;
/** The backoff after a slow failure, such as a timeout. */
const SLOW_FIRST_MS = 1000;
const SLOW_MAX_MS = 10_000;
/** How long to wait for a new connection before also trying the other endpoints. */
const CONNECT_HEDGE_MS = 250;

interface EndpointState<Kind extends Channel> {
  readonly channel: Kind;
  failures: number;
  /** The last failure was a rejected certificate. */
  distrusted: boolean;
  /** The end of the backoff on the monotonic clock. Until then, other endpoints are preferred. */
  downUntilMs: number;
  /** Set while the endpoint connects in the background. */
  connecting?: Promise<boolean> | undefined;
}

/** The part of a transport that creates channels. */
export interface Connector<Kind extends Channel> {
  connect(endpoint: string): Kind;
}

export class Endpoints<Kind extends Channel = Channel> {
  readonly #clock: Clock;
  readonly #connector: Connector<Kind>;
  #states: readonly EndpointState<Kind>[];
  #nextIndex: number;
  #closed = false;

  /** @param first the index of the first endpoint to use. A random value spreads clients evenly. */
  constructor(options: { clock: Clock; transport: Connector<Kind>; endpoints: readonly string[]; first: number }) {
    this.#clock = options.clock;
    this.#connector = options.transport;
    const endpoints = [...new Set(options.endpoints)];
    if (endpoints.length === 0) throw new InvalidUseError("a client needs at least one endpoint");
    this.#states = endpoints.map((endpoint) => this.#open(endpoint));
    this.#nextIndex = options.first % endpoints.length;
  }

  /** Replaces the endpoints. Channels to those that remain are kept, and the others are closed. */
  replace(endpoints: readonly string[]): void {
    if (this.#closed || endpoints.length === 0) return;
    const before = this.#states;
    this.#states = [...new Set(endpoints)].map(
      (endpoint) => before.find(({ channel }) => channel.endpoint === endpoint) ?? this.#open(endpoint),
    );
    this.#nextIndex %= this.#states.length;
    for (const state of before) if (!this.#states.includes(state)) state.channel.close();
  }

  get count(): number {
    return this.#states.length;
  }

  get names(): readonly string[] {
    return this.#states.map(({ channel }) => channel.endpoint);
  }

  /** The same for all endpoints, since it is a property of the transport. */
  get fullDuplex(): boolean {
    return (this.#states[0] as EndpointState<Kind>).channel.fullDuplex;
  }

  /** The only channel, if there is just one. */
  get single(): Kind | undefined {
    return this.#states.length === 1 && !this.#closed ? (this.#states[0] as EndpointState<Kind>).channel : undefined;
  }

  named(endpoint: string): Kind {
    if (this.#closed) throw new ClosedError();
    const state = this.#states.find(({ channel }) => channel.endpoint === endpoint);
    if (state === undefined) throw new InvalidUseError(`this client has no endpoint ${endpoint}`);
    return state.channel;
  }

  /**
   * Returns the next channel in round-robin order, and how long to wait before using it. The wait
   * is 0 unless all endpoints are in backoff.
   */
  pick(): { channel: Kind; waitMs: number } {
    if (this.#closed) throw new ClosedError();
    const { length } = this.#states;
    const nowMs = this.#clock.monotonicMs();
    let best = this.#nextIndex;
    let bestMs = Number.POSITIVE_INFINITY;
    for (let i = 0; i < length; i += 1) {
      const at = (this.#nextIndex + i) % length;
      const { channel, downUntilMs } = this.#states[at] as EndpointState<Kind>;
      if (this.avoids(channel)) continue;
      if (downUntilMs <= nowMs) {
        best = at;
        bestMs = nowMs;
        break;
      }
      if (downUntilMs < bestMs) {
        best = at;
        bestMs = downUntilMs;
      }
    }
    if (bestMs === nowMs) best = this.#connected(best, nowMs);
    this.#nextIndex = (best + 1) % length;
    return { channel: (this.#states[best] as EndpointState<Kind>).channel, waitMs: Math.max(0, bestMs - nowMs) };
  }

  /**
   * True if the channel's member is out of service, and another one may serve. If none may, calls go
   * to that member, and fail with its reason.
   */
  avoids({ connection }: Channel): boolean {
    if (connection?.isOutOfService !== true) return false;
    const nowMs = this.#clock.monotonicMs();
    return this.#states.some(
      ({ channel: { connection: other }, downUntilMs }) =>
        other?.isOutOfService !== true && (other?.ready !== false || downUntilMs <= nowMs),
    );
  }

  /**
   * Returns `first` if it is connected or no other endpoint is. Otherwise returns a connected one
   * and connects `first` in the background, because a starting or hung member can be slow to fail.
   */
  #connected(first: number, nowMs: number): number {
    const { length } = this.#states;
    for (let i = 0; i < length; i += 1) {
      const at = (first + i) % length;
      const { channel, downUntilMs } = this.#states[at] as EndpointState<Kind>;
      if (downUntilMs > nowMs || channel.connection?.ready === false || this.avoids(channel)) continue;
      if (at !== first) void this.#connect(this.#states[first] as EndpointState<Kind>);
      return at;
    }
    return first;
  }

  /**
   * Resolves to `channel`, or to another channel that connects sooner. Rejects if `channel` fails
   * to connect.
   */
  reached(channel: Kind): Kind | Promise<Kind> {
    const { connection } = channel;
    if (connection === undefined || connection.ready || this.#states.length === 1) return channel;
    return new Promise((resolve, reject) => {
      const timer = this.#clock.timer(CONNECT_HEDGE_MS, () => {
        for (const state of this.#states) {
          if (state.channel !== channel) void this.#connect(state).then((connected) => connected && resolve(state.channel));
        }
      });
      connection
        .connect()
        .then(() => resolve(channel), reject)
        .finally(() => timer.cancel());
    });
  }

  async #connect(state: EndpointState<Kind>): Promise<boolean> {
    state.connecting ??= this.#prepare(state.channel).finally(() => {
      state.connecting = undefined;
    });
    return state.connecting;
  }

  async #prepare(channel: Kind): Promise<boolean> {
    try {
      await channel.connection?.connect();
      this.worked(channel);
      return true;
    } catch {
      this.failed(channel);
      return false;
    }
  }

  worked(channel: Channel): void {
    const state = this.#stateOf(channel);
    if (state === undefined || state.failures === 0) return;
    state.failures = 0;
    state.distrusted = false;
    state.downUntilMs = 0;
  }

  /** @param slow the failure took a long time, and another attempt might too */
  failed(channel: Channel, slow = false): void {
    const state = this.#stateOf(channel);
    if (state === undefined) return;
    state.failures += 1;
    state.distrusted = false;
    const retries = state.failures - 1;
    // With a single endpoint, a long backoff would only prolong the outage.
    const backoff =
      slow && this.#states.length > 1
        ? backoffMs(retries, SLOW_FIRST_MS, SLOW_MAX_MS)
        : backoffMs(retries, BACKOFF_FIRST_MS, BACKOFF_MAX_MS);
    // Jitter keeps many clients from retrying at the same moment.
    state.downUntilMs = this.#clock.monotonicMs() + backoff * (0.5 + Math.random() / 2);
  }

  /** Records a rejected certificate. Returns true if some endpoint has not had that failure. */
  distrust(channel: Channel): boolean {
    this.failed(channel, true);
    const state = this.#stateOf(channel);
    if (state !== undefined) state.distrusted = true;
    return this.#states.some(({ distrusted }) => !distrusted);
  }

  close(): void {
    this.#closed = true;
    for (const { channel } of this.#states) channel.close();
  }

  #open(endpoint: string): EndpointState<Kind> {
    return { channel: this.#connector.connect(endpoint), failures: 0, distrusted: false, downUntilMs: 0 };
  }

  /** Undefined if the endpoint has been removed. */
  #stateOf(channel: Channel): EndpointState<Kind> | undefined {
    return this.#states.find((state) => state.channel === channel);
  }
}
