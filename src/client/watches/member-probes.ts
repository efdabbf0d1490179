/**
 * Checks that a member responds, for HTTP watches whose server sends no heartbeat, such as etcd. All
 * watches on a channel share one probe. A probe never advances a watch's position.
 */
import * as api from "../../api/index.ts";
import { Deadline } from "../deadline.ts";
import { UnavailableError } from "../errors.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { Channel } from "../transports/transport.ts";

const PROBE = api.RangeRequest.create({ key: new Uint8Array(1), serializable: true, countOnly: true });

export class MemberProbes {
  readonly #caller: Caller;
  readonly #timeoutMs: number;
  readonly #respondedMs = new WeakMap<Channel, number>();
  readonly #running = new WeakSet<Channel>();

  constructor(caller: Caller, timeoutMs: number) {
    this.#caller = caller;
    this.#timeoutMs = timeoutMs;
  }

  /** The monotonic time of the last response to a probe. */
  respondedMs(channel: Channel): number {
    return this.#respondedMs.get(channel) ?? Number.NEGATIVE_INFINITY;
  }

  async probe(channel: Channel): Promise<void> {
    if (this.#running.has(channel)) return;
    this.#running.add(channel);
    const { clock, closing } = this.#caller;
    const deadline = new Deadline(clock, this.#timeoutMs, undefined, closing);
    // A rejection is a response too, so the probe needs no token.
    const hasResponded = await channel.unary(api.KvService.range, PROBE, { signal: deadline.signal }).then(
      () => true,
      (error: unknown) => deadline.error === undefined && !(error instanceof UnavailableError),
    );
    if (hasResponded) this.#respondedMs.set(channel, clock.monotonicMs());
    deadline.done();
    this.#running.delete(channel);
  }
}
