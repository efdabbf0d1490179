/** Decides when a silent watch session is probed, and when it has to fail over. */
import type { WatchCreateRequest } from "../../api/index.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { Channel } from "../transports/transport.ts";
import type { MemberProbes } from "./member-probes.ts";
import { StallCheck } from "./stall-check.ts";

/** Fractions of the silence timeout at which to send a progress request, and then a ping. */
const PROGRESS_AT = 0.4;
const PING_AT = 0.7;
/** A half-duplex session cannot ping. It asks for a heartbeat with this fraction as its period. */
export const HEARTBEAT_EVERY = 1 / 3;
/** The fraction from which checks count a half-duplex session as unresponsive. */
const COUNT_AT = 0.8;
/**
 * Consecutive checks with an unanswered ping before failing over, which happens at nine tenths of
 * the silence timeout. Checks are counted rather than timed: if this process was paused, it reads
 * the pending responses between two checks.
 */
const UNANSWERED_MAX = 2;
/** The checks in one silence timeout. */
export const CHECK_PARTS = 10;
/**
 * By default, etcd skips at most one progress notification, and sends one every 10 to 11 minutes.
 */
const ETCD_SILENCE_MS_MAX = 25 * 60_000;

interface Hub {
  readonly caller: Caller;
  readonly silenceMs: number;
  readonly probes: MemberProbes;
}

/** The session that is checked. */
export interface Checked {
  readonly channel: Channel;
  requestProgress(): void;
  ping(): void;
  /** The request of a half-duplex session's watch, if that is created and gets no heartbeat. */
  quietWatch(): WatchCreateRequest | undefined;
  failOver(): void;
}

export class Liveness {
  readonly #hub: Hub;
  readonly #session: Checked;
  #lastResponseMs: number;
  #asked: "nothing" | "progress" | "anything" = "nothing";
  /** The number of consecutive checks without a response. */
  #unanswered = 0;
  #stallCheck: StallCheck | undefined;

  constructor(hub: Hub, session: Checked) {
    this.#hub = hub;
    this.#session = session;
    this.#lastResponseMs = hub.caller.clock.monotonicMs();
  }

  onResponse(): void {
    this.#lastResponseMs = this.#hub.caller.clock.monotonicMs();
    this.#asked = "nothing";
    this.#unanswered = 0;
  }

  check(): void {
    const { silenceMs, caller } = this.#hub;
    const silentMs = caller.clock.monotonicMs() - this.#lastResponseMs;
    if (!this.#session.channel.fullDuplex) this.#checkHalfDuplex(silentMs);
    else if (silentMs >= silenceMs * PING_AT && this.#asked === "anything") this.#unansweredOnce();
    else if (silentMs >= silenceMs * PING_AT) {
      this.#asked = "anything";
      this.#session.ping();
    } else if (silentMs >= silenceMs * PROGRESS_AT && this.#asked === "nothing") {
      this.#asked = "progress";
      this.#session.requestProgress();
    }
  }

  /** A quiet stream stays open, because a new one could not start before a compaction. */
  #checkHalfDuplex(streamSilentMs: number): void {
    const { silenceMs, caller, probes } = this.#hub;
    const { channel } = this.#session;
    const watch = this.#session.quietWatch();
    let silentMs = streamSilentMs;
    if (watch !== undefined && silentMs < ETCD_SILENCE_MS_MAX) {
      const memberSilentMs = caller.clock.monotonicMs() - probes.respondedMs(channel);
      if (Math.min(silentMs, memberSilentMs) >= silenceMs * PROGRESS_AT) void probes.probe(channel);
      this.#stallCheck ??= new StallCheck(caller, silenceMs);
      void this.#stallCheck.runIfDue(channel, watch, this.#lastResponseMs);
      silentMs = Math.min(silentMs, Math.max(memberSilentMs, this.#stallCheck.behindMs(watch.startRevision)));
    }
    if (silentMs >= silenceMs * COUNT_AT) this.#unansweredOnce();
    else this.#unanswered = 0;
  }

  #unansweredOnce(): void {
    this.#unanswered += 1;
    if (this.#unanswered < UNANSWERED_MAX) return;
    // If the connection is dead, a new stream on it would be silent too.
    this.#session.channel.connection?.probe?.();
    this.#session.failOver();
  }
}
