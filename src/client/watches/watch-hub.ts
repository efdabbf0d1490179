/**
 * Manages all watches of a client. On a full-duplex transport they share one stream, and otherwise
 * each has its own. If a stream breaks or stops responding, its watches fail over to another member
 * and resume exactly where they left off.
 *
 * A watch resumes one revision after its last event or progress notification. It never resumes from
 * the last response header, which can be ahead of the events. That mistake once made etcd's own
 * client deliver events twice.
 */
import * as api from "../../api/index.ts";
import type { Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { Deadline } from "../deadline.ts";
import { EndSignal } from "../end-signal.ts";
import { BadAnswerError, ClosedError, errorOfCancelReason } from "../errors.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import { isCertificateRefused } from "../transports/tls.ts";
import type { CallContext, Channel, WatchSession } from "../transports/transport.ts";
import type { KeyRange } from "../values/coding.ts";
import { CHECK_PARTS, HEARTBEAT_EVERY, Liveness } from "./liveness.ts";
import { MemberProbes } from "./member-probes.ts";

/**
 * Receives a watch's notifications. Methods are called synchronously and in order, and must not
 * throw.
 */
export interface WatchSink {
  /** A member has created or recreated the watch. `revision` is that member's current revision. */
  onCreated(revision: number): void;
  /**
   * Delivers all events of one or more revisions, in ascending order. The events are shared: do not
   * modify them, and copy any bytes that you keep. `revision` is that of the last event, and
   * `present` is the store's revision when they were sent.
   */
  onEvents(events: readonly api.Event[], revision: number, present: number, header?: api.ResponseHeader): void;
  /**
   * All matching events up to `revision` have been delivered. `periodic` is true for the member's
   * own progress notifications, and false for responses to a progress request.
   */
  onProgress(revision: number, periodic: boolean, header?: api.ResponseHeader): void;
  /** The stream to `endpoint` has ended or could not be opened. The watch will be recreated. */
  onInterrupted?(endpoint: string, failure: unknown): void;
  /** The watch has ended, with `response` if a member canceled it. No further calls follow. */
  onEnd(error: EtcdError, response?: api.WatchResponse): void;
}

export interface WatchRequestOptions extends KeyRange {
  /** 0 starts at the next revision. */
  readonly startRevision: number;
  readonly previous: boolean;
  readonly filters: readonly number[];
  readonly progressNotify: boolean;
  readonly requireLeader: boolean;
}

/** Controls one watch. */
export interface WatchHandle {
  /**
   * The revision of the next expected event. For a watch from now on, it is 0 until it is created.
   */
  readonly position: number;
  /** Skips events before `position`, which are known to have no net effect. */
  advance(position: number): void;
  /** Applies backpressure: stops delivery until {@link resume}, without losing events. */
  pause(): void;
  resume(): void;
  /** Sends a progress request, which the member may ignore. Returns false if it cannot be sent. */
  requestProgress(): boolean;
  /** Idempotent. The sink receives no further calls. */
  close(): void;
}

/** A progress request this old is assumed to have been dropped. */
const PROGRESS_FORGOTTEN_MS = 30_000;
const TOKENS_REFUSED_MAX = 3;
const PING_KEY = new Uint8Array(1);
const EMPTY = new Uint8Array(0);

export class WatchHub {
  readonly caller: Caller;
  readonly silenceMs: number;
  /** Ends when the embedded member has failed permanently, so that reconnecting is pointless. */
  readonly failure: EndSignal;
  readonly probes: MemberProbes;
  readonly #shared = new Map<boolean, Stream>();
  readonly #streams = new Set<Stream>();

  /**
   * @param silenceMs how long a stream may be unresponsive before it fails over to another member
   */
  constructor(caller: Caller, silenceMs: number, failure: EndSignal = new EndSignal()) {
    this.caller = caller;
    this.silenceMs = silenceMs;
    this.failure = failure;
    this.probes = new MemberProbes(caller, silenceMs);
    const endAll = (error: EtcdError): void => {
      for (const stream of [...this.#streams]) stream.end(error);
    };
    caller.closing.onEnd(endAll);
    failure.onEnd(endAll);
  }

  open(options: WatchRequestOptions, sink: WatchSink): WatchHandle {
    if (this.caller.closed) throw new ClosedError();
    const watch = new Watch(options, sink);
    const { error } = this.failure;
    if (error === undefined) this.#streamFor(watch).add(watch);
    // Later, because the sink's owner does not have the handle yet.
    else void Promise.resolve().then(() => watch.end(error));
    return watch;
  }

  /** Called by a stream that has ended, for example because it has no watches left. */
  dropped(stream: Stream): void {
    this.#streams.delete(stream);
    for (const [requireLeader, shared] of this.#shared) if (shared === stream) this.#shared.delete(requireLeader);
  }

  #streamFor(watch: Watch): Stream {
    const { requireLeader } = watch.options;
    const duplex = this.caller.endpoints.fullDuplex;
    const shared = duplex ? this.#shared.get(requireLeader) : undefined;
    if (shared !== undefined) return shared;
    const stream = new Stream(this, requireLeader);
    this.#streams.add(stream);
    if (duplex) this.#shared.set(requireLeader, stream);
    return stream;
  }
}

class Watch implements WatchHandle {
  readonly options: WatchRequestOptions;
  readonly sink: WatchSink;
  stream: Stream | undefined;
  position: number;
  /** The watch ID on the current session; undefined if the watch is not on it. */
  id: bigint | undefined;
  /**
   * How many progress requests had been sent when the creation was confirmed; undefined until then.
   */
  createdAfter: number | undefined;
  /** The events received so far of a fragmented response. */
  pieces: api.Event[] | undefined;
  paused = false;
  ended = false;

  constructor(options: WatchRequestOptions, sink: WatchSink) {
    this.options = options;
    this.sink = sink;
    this.position = options.startRevision;
  }

  advance(position: number): void {
    if (position > this.position) this.position = position;
  }

  pause(): void {
    if (this.paused || this.ended) return;
    this.paused = true;
    this.stream?.withdraw(this);
  }

  resume(): void {
    if (!this.paused || this.ended) return;
    this.paused = false;
    this.stream?.create(this);
  }

  requestProgress(): boolean {
    return this.stream?.requestProgress() ?? false;
  }

  close(): void {
    if (this.ended) return;
    this.ended = true;
    this.stream?.remove(this);
  }

  end(error: EtcdError, response?: api.WatchResponse): void {
    if (this.ended) return;
    this.ended = true;
    this.stream?.remove(this);
    this.sink.onEnd(error, response);
  }
}

class Stream {
  readonly #hub: WatchHub;
  readonly #requireLeader: boolean;
  readonly #watches = new Set<Watch>();
  readonly #byId = new Map<bigint, Watch>();
  readonly #over = new EndSignal();
  #session: WatchSession | undefined;
  #channel: Channel | undefined;
  #token: string | undefined;
  #tokensRefused = 0;
  #running = false;
  #lastId = 0n;
  /**
   * Set if the server assigns its own watch IDs, as etcd's proxy does. Such a server may also
   * reorder its responses, so watches are then created one at a time to match each to its ID.
   */
  #serverAssignsIds = false;
  /** Watches that are waiting to be created. */
  readonly #later = new Set<Watch>();
  /** Pending create requests, in response order. `watch` is undefined for a ping. */
  #creating: { readonly id: bigint; readonly watch: Watch | undefined; readonly isFromNow?: boolean }[] = [];
  #progressAsked = 0;
  /**
   * Pending progress requests, with sequence number and time. The member drops those it cannot
   * answer.
   */
  #progressOpen: { readonly number: number; readonly atMs: number }[] = [];
  #checker: Timer | undefined;
  /** Of the current session. */
  #liveness: Liveness | undefined;
  /** Whether a watch was created on the current session. */
  #used = false;
  /** Set when the session is to be replaced, on the same member ("again") or another ("move"). */
  #leave: "again" | "move" | undefined;
  /** Called when a watch is added or resumed. */
  #wake: (() => void) | undefined;

  constructor(hub: WatchHub, requireLeader: boolean) {
    this.#hub = hub;
    this.#requireLeader = requireLeader;
  }

  add(watch: Watch): void {
    this.#watches.add(watch);
    watch.stream = this;
    if (this.#running) {
      this.create(watch);
      return;
    }
    this.#running = true;
    this.#run().catch((error: unknown) => this.end(EtcdError.is(error) ? error : new BadAnswerError(String(error), { cause: error })));
  }

  remove(watch: Watch): void {
    if (!this.#watches.delete(watch)) return;
    this.withdraw(watch);
    if (this.#watches.size === 0) this.#finish(new ClosedError("the watch"));
  }

  /** Ends every watch with `error`. */
  end(error: EtcdError): void {
    this.#finish(error);
    for (const watch of [...this.#watches]) watch.end(error);
  }

  create(watch: Watch): void {
    const session = this.#session;
    if (watch.paused) return;
    this.#wake?.();
    if (session === undefined) return;
    if (this.#used && this.#channel?.fullDuplex !== true) {
      this.#move("again");
      return;
    }
    this.#used = true;
    if (this.#serverAssignsIds && this.#creating.length > 0) {
      this.#later.add(watch);
      return;
    }
    const id = this.#newId();
    watch.id = id;
    watch.createdAfter = undefined;
    watch.pieces = undefined;
    this.#byId.set(id, watch);
    this.#creating.push({ id, watch, isFromNow: watch.position === 0 });
    this.#send(session, { createRequest: this.#requestOf(watch, this.#serverAssignsIds ? 0n : id) });
  }

  #requestOf({ options, position }: Watch, watchId: bigint): api.WatchCreateRequest {
    const { key, rangeEnd, previous, filters, progressNotify } = options;
    return {
      key,
      rangeEnd,
      startRevision: position,
      // Without a heartbeat, only these notifications advance a quiet half-duplex watch.
      progressNotify: progressNotify || this.#channel?.fullDuplex !== true,
      filters: [...filters],
      prevKv: previous,
      watchId,
      fragment: true,
    };
  }

  /** Removes a watch from the session. It may be recreated under another ID. */
  withdraw(watch: Watch): void {
    this.#later.delete(watch);
    const { id } = watch;
    if (id === undefined) return;
    watch.id = undefined;
    watch.pieces = undefined;
    this.#byId.delete(id);
    if (this.#channel?.fullDuplex === true) this.#cancel(id);
    else this.#move("again");
  }

  requestProgress(): boolean {
    const session = this.#session;
    if (session === undefined || this.#channel?.fullDuplex !== true) return false;
    const atMs = this.#hub.caller.clock.monotonicMs();
    while ((this.#progressOpen[0]?.atMs ?? atMs) < atMs - PROGRESS_FORGOTTEN_MS) this.#progressOpen.shift();
    this.#progressAsked += 1;
    this.#progressOpen.push({ number: this.#progressAsked, atMs });
    this.#send(session, { progressRequest: {} });
    return true;
  }

  // -- Session lifecycle --

  async #run(): Promise<void> {
    const { caller } = this.#hub;
    const over = this.#over;
    const deadline = new Deadline(caller.clock, 0, undefined, over);
    this.#check();
    let same: Channel | undefined;
    try {
      while (!over.over) {
        await this.#somethingToWatch();
        const picked = same === undefined ? caller.endpoints.pick() : { channel: same, waitMs: 0 };
        let { channel } = picked;
        if (picked.waitMs > 0) await deadline.pause(picked.waitMs);
        this.#leave = undefined;
        same = undefined;
        let failure: unknown;
        try {
          const context = await caller.context(deadline, { requireLeader: this.#requireLeader });
          this.#token = context.token;
          const reached = caller.endpoints.reached(channel);
          if (reached !== channel) channel = await deadline.race(Promise.resolve(reached));
          await this.#serve(channel, context);
        } catch (error) {
          failure = error;
        }
        if (over.over) return;
        if (this.#leave === "again") {
          same = channel;
          continue;
        }
        if (failure !== undefined && caller.tokenRefused(failure, this.#token) && this.#tokensRefused < TOKENS_REFUSED_MAX) {
          this.#tokensRefused += 1;
          continue;
        }
        if (isCertificateRefused(failure) && caller.endpoints.distrust(channel)) continue;
        if (failure !== undefined && !isTransient(failure)) throw failure;
        // Back off even if the member ended the stream cleanly, to avoid a tight reconnect loop.
        caller.endpoints.failed(channel);
        caller.onUnreachable(failure);
        for (const watch of [...this.#watches]) watch.sink.onInterrupted?.(channel.endpoint, failure);
      }
    } catch (error) {
      if (!over.over) throw error;
    } finally {
      deadline.done();
    }
  }

  /** Waits only if every watch is paused. */
  #somethingToWatch(): Promise<void> | undefined {
    if (this.#over.over || [...this.#watches].some(({ paused }) => !paused)) return undefined;
    return new Promise((resolve) => {
      this.#wake = () => {
        this.#wake = undefined;
        resolve();
      };
    });
  }

  /** Runs one session until it ends. */
  async #serve(channel: Channel, context: CallContext): Promise<void> {
    const session = channel.watch(channel.fullDuplex ? context : { ...context, heartbeatMs: this.#hub.silenceMs * HEARTBEAT_EVERY });
    this.#session = session;
    this.#channel = channel;
    this.#used = false;
    this.#liveness = this.#livenessOf(session, channel);
    this.#creating = [];
    this.#later.clear();
    this.#byId.clear();
    this.#progressOpen = [];
    try {
      for (const watch of [...this.#watches]) {
        watch.id = undefined;
        this.create(watch);
      }
      for (;;) {
        const responses = await session.next();
        if (responses === undefined) return;
        this.#liveness.onResponse();
        for (const response of responses) {
          this.#onResponse(response);
          // The next session delivers the remaining responses again.
          if (this.#leave !== undefined) break;
        }
      }
    } finally {
      this.#session = undefined;
      this.#channel = undefined;
      this.#liveness = undefined;
      session.close();
    }
  }

  #finish(error: EtcdError): void {
    if (this.#over.over) return;
    this.#over.end(error);
    this.#wake?.();
    this.#checker?.cancel();
    this.#session?.close();
    this.#hub.dropped(this);
  }

  #check(): void {
    const { silenceMs, caller } = this.#hub;
    this.#checker = (caller.clock.background ?? caller.clock).timer(silenceMs / CHECK_PARTS, () => {
      if (this.#over.over) return;
      this.#check();
      this.#liveness?.check();
    });
  }

  #livenessOf(session: WatchSession, channel: Channel): Liveness {
    return new Liveness(this.#hub, {
      channel,
      requestProgress: () => this.requestProgress(),
      ping: () => this.#ping(session),
      quietWatch: () => {
        const [watch] = this.#watches;
        return watch && session.hasHeartbeat !== true && this.#creating.length === 0 ? this.#requestOf(watch, 0n) : undefined;
      },
      failOver: () => this.#move("move"),
    });
  }

  /**
   * Pings with a create request, which always gets a response. A progress request does not while a
   * watch lags or waits for a future revision.
   */
  #ping(session: WatchSession): void {
    // The pending create request already serves as a ping.
    if (this.#serverAssignsIds && this.#creating.length > 0) return;
    const id = this.#newId();
    this.#creating.push({ id, watch: undefined });
    this.#send(session, {
      createRequest: {
        key: PING_KEY,
        rangeEnd: EMPTY,
        startRevision: 0,
        progressNotify: false,
        filters: [api.FilterType.NOPUT, api.FilterType.NODELETE],
        prevKv: false,
        watchId: this.#serverAssignsIds ? 0n : id,
        fragment: false,
      },
    });
  }

  /** If the server assigns IDs, returns a negative placeholder that cannot collide with them. */
  #newId(): bigint {
    this.#lastId += 1n;
    return this.#serverAssignsIds ? -1n - this.#lastId : this.#lastId;
  }

  #move(how: "again" | "move"): void {
    this.#leave = how;
    this.#session?.close();
  }

  #cancel(id: bigint): void {
    const session = this.#session;
    if (session !== undefined && this.#channel?.fullDuplex === true) this.#send(session, { cancelRequest: { watchId: id } });
  }

  #send(session: WatchSession, request: Partial<api.WatchRequest>): void {
    session.send({ createRequest: undefined, cancelRequest: undefined, progressRequest: undefined, ...request });
  }

  // -- Responses --

  #onResponse(response: api.WatchResponse): void {
    if (response.created) this.#onCreated(response);
    else if (response.canceled) this.#onCanceled(response);
    else if (response.events.length === 0 && !response.fragment) this.#onProgress(response);
    else this.#onEvents(response);
  }

  #onCreated(response: api.WatchResponse): void {
    const creation = this.#creating.shift();
    if (creation === undefined) throw new BadAnswerError("received a watch creation response without a matching request");
    const { id, watch } = creation;
    const { watchId, canceled } = response;
    if (!canceled && watchId !== id && !this.#serverAssignsIds) {
      this.#serverAssignsIds = true;
      this.#move("again");
      return;
    }
    for (const next of this.#later) {
      this.#later.delete(next);
      this.create(next);
      break;
    }
    if (watch === undefined) {
      if (!canceled) this.#cancel(watchId);
      return;
    }
    if (watch.id !== id || watch.ended) {
      // The watch was withdrawn meanwhile. If it got the requested ID, its cancellation is already
      // in flight.
      if (!canceled && watchId !== id) this.#cancel(watchId);
      return;
    }
    if (canceled) {
      this.#byId.delete(id);
      watch.id = undefined;
      this.#onDenied(watch, response);
      return;
    }
    if (watchId !== id) {
      this.#byId.delete(id);
      this.#byId.set(watchId, watch);
      watch.id = watchId;
    }
    this.#tokensRefused = 0;
    if (this.#channel !== undefined) this.#hub.caller.endpoints.worked(this.#channel);
    const revision = response.header?.revision ?? 0;
    if (creation.isFromNow === true && watch.position > 0 && watch.position <= revision) {
      // The watch got its position while the request was in flight, and the member has passed that.
      this.withdraw(watch);
      this.create(watch);
      return;
    }
    watch.createdAfter = this.#progressAsked;
    if (watch.position === 0) watch.position = revision + 1;
    watch.sink.onCreated(revision);
  }

  /** The member has rejected the watch, or has ended it, for example at `auth enable`. */
  #onDenied(watch: Watch, response: api.WatchResponse): void {
    const error = errorOfCancelReason(response.cancelReason);
    // A token is bound to its session, so open a new session with a new token.
    if (this.#hub.caller.tokenRefused(error, this.#token) && this.#tokensRefused < TOKENS_REFUSED_MAX) {
      this.#tokensRefused += 1;
      this.#move("again");
      return;
    }
    watch.end(error, response);
  }

  #onCanceled(response: api.WatchResponse): void {
    const watch = this.#byId.get(response.watchId);
    if (watch === undefined) return; // The client requested the cancellation.
    const { compactRevision, cancelReason } = response;
    if (compactRevision !== 0) {
      // The ID stays in use until the client also cancels the watch.
      this.withdraw(watch);
      watch.end(new api.CompactedError({ requested: watch.position, compacted: compactRevision }), response);
      return;
    }
    this.#byId.delete(response.watchId);
    watch.id = undefined;
    if (cancelReason !== "") this.#onDenied(watch, response);
    else this.create(watch);
  }

  #onProgress(response: api.WatchResponse): void {
    const revision = response.header?.revision ?? 0;
    if (revision === 0) return;
    if (response.watchId !== -1n) {
      const watch = this.#byId.get(response.watchId);
      if (watch !== undefined) this.#progressed(watch, revision, true, response.header);
      return;
    }
    if (this.#channel?.fullDuplex !== true) {
      // A heartbeat. The session has only one watch, which the member has created before.
      for (const watch of this.#byId.values()) this.#progressed(watch, revision, false, response.header);
      return;
    }
    // The response does not identify its request, so assume the oldest. It applies only to watches
    // that existed when that request was sent. A later watch may still be catching up.
    const request = this.#progressOpen.shift();
    if (request === undefined) return;
    for (const watch of [...this.#byId.values()]) {
      if (watch.createdAfter !== undefined && watch.createdAfter < request.number)
        this.#progressed(watch, revision, false, response.header);
    }
  }

  #progressed(watch: Watch, revision: number, periodic: boolean, header: api.ResponseHeader | undefined): void {
    if (watch.pieces !== undefined || revision + 1 < watch.position) return;
    watch.advance(revision + 1);
    watch.sink.onProgress(revision, periodic, header);
  }

  #onEvents(response: api.WatchResponse): void {
    const watch = this.#byId.get(response.watchId);
    if (watch === undefined) return; // Withdrawn. The events are resent when it is recreated.
    let events: readonly api.Event[] = response.events;
    if (response.fragment || watch.pieces !== undefined) {
      watch.pieces ??= [];
      // A fragment can have more events than a call can have arguments.
      for (const event of events) watch.pieces.push(event);
      if (response.fragment) return;
      events = watch.pieces;
      watch.pieces = undefined;
    }
    const { position } = watch;
    let last = 0;
    let known = 0;
    for (const event of events) {
      const revision = event.kv?.modRevision ?? 0;
      if (revision < last || revision === 0) throw new BadAnswerError(`events came out of order: revision ${revision} after ${last}`);
      last = revision;
      if (revision < position) known += 1;
    }
    if (known > 0) events = events.slice(known);
    if (events.length === 0) return;
    watch.position = last + 1;
    watch.sink.onEvents(events, last, response.header?.revision ?? last, response.header);
  }
}

/** Whether the error is transient or specific to one member. */
function isTransient(error: unknown): boolean {
  if (!EtcdError.is(error)) return false;
  if (error.reason === "not-supported-for-learner") return true;
  switch (error.grpcCode) {
    case GrpcCode.Unavailable:
    case GrpcCode.DeadlineExceeded:
    case GrpcCode.Canceled:
    case GrpcCode.Aborted:
    case GrpcCode.Internal:
    case GrpcCode.Unknown:
    case GrpcCode.ResourceExhausted:
      return error.reason !== "client-closed" && error.reason !== "message-too-large";
    default:
      return false;
  }
}
