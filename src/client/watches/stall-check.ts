/**
 * Detects that one HTTP watch has stalled, on a server that sends no heartbeat. A probe cannot: behind
 * a load balancer it may reach another member. Reconnecting cannot either, because a quiet watch's
 * position may be compacted. So a second watch briefly looks for events that the first has missed.
 * It never advances the first one's position.
 */
import * as api from "../../api/index.ts";
import { Deadline } from "../deadline.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { Channel } from "../transports/transport.ts";

/** The period of checks as a multiple of the silence timeout. Each reads the history since the last. */
const PERIOD = 12;
/** How long a check listens, as a fraction of the silence timeout. */
const DURATION = 0.4;

export class StallCheck {
  readonly #caller: Caller;
  readonly #silenceMs: number;
  #startedMs = 0;
  #checkedRevision = 0;
  #event = { revision: -1, atMs: 0 };

  constructor(caller: Caller, silenceMs: number) {
    this.#caller = caller;
    this.#silenceMs = silenceMs;
  }

  /** For how long a watch at `position` is known to lack an event. */
  behindMs(position: number): number {
    return this.#event.revision < position ? 0 : this.#caller.clock.monotonicMs() - this.#event.atMs;
  }

  async runIfDue(channel: Channel, request: api.WatchCreateRequest, lastResponseMs: number): Promise<void> {
    const { clock, closing } = this.#caller;
    if (clock.monotonicMs() - Math.max(this.#startedMs, lastResponseMs) < this.#silenceMs * PERIOD) return;
    this.#startedMs = clock.monotonicMs();
    const deadline = new Deadline(clock, this.#silenceMs * DURATION, undefined, closing);
    const createRequest = { ...request, prevKv: false, startRevision: Math.max(request.startRevision, this.#checkedRevision + 1) };
    try {
      const context = await this.#caller.context(deadline, undefined);
      const responses = channel.stream(api.WatchService.watch, api.WatchRequest.create({ createRequest }), context);
      for await (const { created, compactRevision, header, events } of responses) {
        if (created) this.#checkedRevision = header?.revision ?? 0;
        // The next check follows immediately, for the history that is left.
        if (compactRevision > 0) [this.#checkedRevision, this.#startedMs] = [compactRevision - 1, Number.NEGATIVE_INFINITY];
        const revision = events[0]?.kv?.modRevision;
        if (revision === undefined) continue;
        this.#event = { revision, atMs: clock.monotonicMs() };
        return;
      }
    } catch {
      // A check that finds nothing ends with its deadline. The probes handle a failing member.
      return;
    } finally {
      deadline.done();
    }
  }
}
