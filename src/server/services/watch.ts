import type * as api from "../../api/index.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { type Identity, type Permissions, requireRange } from "../../auth/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { Ticker } from "../../base/async/ticker.ts";
import { copyBytes } from "../../base/bytes/bytes.ts";
import type { Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import { WatchReader, type WatchStream } from "../../watch/index.ts";
import type { CallContext, WatchService, WatchSession } from "../calls/services.contract.ts";
import type { ServiceCore } from "./core.ts";
import type { Subscriber } from "./subscriptions.ts";

/** The parts of the member that this service uses. */
export type WatchCore = Pick<
  ServiceCore,
  "config" | "clock" | "hub" | "pool" | "scheduler" | "access" | "leader" | "requireServing" | "serializable" | "header" | "byEtcdRules"
>;

/**
 * Leaderless checks in a row, one per election timeout, after which a stream that requires a leader
 * ends.
 */
const LEADERLESS_CHECKS = 3;
/** The most streams that send their progress notifications together. */
const PROGRESS_GROUP_MAX = 64;
/** Maximum number of requests queued during a token lookup. */
const HELD_MAX = 1024;
/** The CPU time for reading one event. Watchers share those reads, so it is not measured. */
const HISTORY_EVENT_MS = 0.004;
/** A watcher without a key starts at this one, the lowest possible. */
const FIRST_KEY = new Uint8Array(1);

/** The Watch service: sessions over the hub. Rules: docs/reference/semantics.md, "Watches". */
export function createWatchService(
  core: WatchCore,
  progressJitter: () => number,
): WatchService & Record<"stop" | "endOnDisk", (error: EtcdError) => void> {
  const sessions = new Set<Session>();
  const timers = new StreamTimers(core, progressJitter);
  return {
    watch(context: CallContext): WatchSession {
      core.requireServing(context);
      const session = new Session(core, context, timers, (ended) => sessions.delete(ended));
      sessions.add(session);
      return session;
    },
    /** The member stops: every stream ends with `error`. */
    stop(error: EtcdError): void {
      for (const session of [...sessions]) session.end(error);
    },
    endOnDisk(error: EtcdError): void {
      for (const session of [...sessions]) if (session.needsStore) session.end(error);
    },
  };
}

/** Streams share their timers, because an idle Kubernetes API server has one for each resource. */
class StreamTimers {
  readonly leaderChecks: Ticker;
  readonly #core: WatchCore;
  /** Returns a number in [0, 1). */
  readonly #jitter: () => number;
  #newestGroup: Ticker | undefined;

  constructor(core: WatchCore, jitter: () => number) {
    this.leaderChecks = new Ticker(core.clock, core.config.electionMs);
    this.#core = core;
    this.#jitter = jitter;
  }

  /**
   * Streams that start at about the same time form a group. Each group adds up to 10 % jitter to the
   * interval, so that thousands of streams do not all report together.
   */
  progressGroup(): Ticker {
    const intervalMs = this.#core.config.watchProgressNotifyMs;
    const group = this.#newestGroup;
    if (group !== undefined && group.size < PROGRESS_GROUP_MAX && group.delayMs >= intervalMs) return group;
    this.#newestGroup = new Ticker(this.#core.clock, intervalMs * (1 + this.#jitter() / 10));
    return this.#newestGroup;
  }
}

class Session implements WatchSession, Subscriber {
  readonly #core: WatchCore;
  readonly #context: CallContext;
  readonly #stream: WatchStream;
  readonly #timers: StreamTimers;
  readonly #beganDuringMigration: boolean;
  #progressTimer: Timer | undefined;
  #leaderTimer: Timer | undefined;
  #leaderless = 0;
  readonly #reader: WatchReader;
  /** The user that the stream's credentials have named. */
  #username: string | undefined;
  /** Requests queued, in order, during a token lookup or the start of the member. */
  #held: api.WatchRequest[] | undefined;

  readonly #onEnd: (session: Session) => void;

  constructor(core: WatchCore, context: CallContext, timers: StreamTimers, onEnd: (session: Session) => void) {
    this.#onEnd = onEnd;
    this.#core = core;
    this.#context = context;
    this.#timers = timers;
    this.#beganDuringMigration = core.byEtcdRules;
    const takesParts = context.form === "pieces";
    // Any other caller is a client on this machine, which collects a revision's events as objects.
    const objectBytesMax = takesParts ? undefined : core.config.limits?.responseBytesMax;
    const onHistoryRead = (events: number): void =>
      core.scheduler.charge(context.flow ?? core.scheduler.ownFlow, events * HISTORY_EVENT_MS);
    this.#stream = core.hub.openStream(() => this.#reader.wake(), { takesParts, objectBytesMax, pool: core.pool, onHistoryRead });
    // Responses within the process are cheap, so only encoded ones are throttled.
    this.#reader = new WatchReader(this.#stream, (revision) => core.header(revision), context.form === undefined ? undefined : core.clock);
    core.access.subscriptions.add(this);
    addAbortListener(context.signal, this.#onAbort);
    if (context.requireLeader === true) this.#leaderTimer = timers.leaderChecks.add(() => this.#checkLeader());
    if (context.signal?.aborted === true) this.end(abortError(context.signal));
    const barrier = core.serializable();
    if (barrier !== undefined) void this.#holdUntil(barrier, () => undefined);
  }

  send(request: api.WatchRequest): void {
    if (this.#reader.ended) return;
    if (this.#held === undefined) this.#handle(request);
    else if (this.#held.length < HELD_MAX) this.#held.push(ownRequest(request));
    else throw rpcError("too-many-requests");
  }

  #handle(request: api.WatchRequest): void {
    if (request.createRequest !== undefined) {
      if (request.createRequest.progressNotify) this.#armProgress();
      // The stream rejects a negative start revision before any permission check.
      if (this.#core.access.enabled && request.createRequest.startRevision >= 0) this.#createIfAllowed(request.createRequest);
      else this.#stream.create(request.createRequest);
    } else if (request.cancelRequest !== undefined) {
      this.#stream.cancel(request.cancelRequest.watchId);
    } else if (request.progressRequest !== undefined) {
      this.#stream.requestProgress();
    }
  }

  username(): string | undefined {
    return this.#username ?? this.#core.access.usernameWithoutToken(this.#context);
  }

  restrict(permissions: Permissions): void {
    for (const watcher of [...this.#stream.watchers]) {
      const denial = permissions.readDenial(watcher.start, watcher.end);
      if (denial !== undefined) this.#stream.revoke(watcher, denial);
    }
  }

  #createIfAllowed(request: api.WatchCreateRequest): void {
    let caller: Identity | undefined | Promise<Identity>;
    try {
      caller = this.#core.access.identify(this.#context);
    } catch (error) {
      this.#reject(error);
      return;
    }
    if (caller instanceof Promise) this.#createLater(ownCreateRequest(request), caller);
    else this.#createAs(request, caller);
  }

  #createAs(request: api.WatchCreateRequest, caller: Identity | undefined): void {
    this.#context.flow?.setUser(caller?.username);
    const key = request.key.length === 0 ? FIRST_KEY : request.key;
    try {
      requireRange(this.#core.access.userPermissions(caller), { key, rangeEnd: request.rangeEnd });
    } catch (error) {
      this.#reject(error);
      return;
    }
    this.#username = caller?.username ?? this.#username;
    this.#stream.create(request);
  }

  #createLater(request: api.WatchCreateRequest, caller: Promise<Identity>): void {
    const lookup = caller.catch((error: unknown) => asEtcdError(error));
    void this.#holdUntil(lookup, (known) => (EtcdError.is(known) ? this.#reject(known) : this.#createAs(request, known)));
  }

  /** Queues requests until `first` has run. A rejection of `waiting` ends the stream. */
  async #holdUntil<T>(waiting: Promise<T>, first: (result: T) => void): Promise<void> {
    this.#held = [];
    try {
      const result = await waiting;
      const held = this.#held;
      this.#held = undefined;
      if (this.#reader.ended) return;
      first(result);
      for (const one of held) this.send(one);
    } catch (error) {
      this.end(EtcdError.is(error) ? error : rpcError("server-stopped", { cause: error }));
    }
  }

  #reject(error: unknown): void {
    const rejection = asEtcdError(error);
    // The end of a migration voids all tokens, and etcd's Go client logs in only for a new stream.
    if (rejection.reason === "invalid-auth-token" && this.#beganDuringMigration && !this.#core.byEtcdRules) {
      const text = "holdfast: finishing the migration has invalidated this stream's auth token; log in and reconnect";
      this.end(new EtcdError("migration-finished", GrpcCode.Unavailable, text));
    } else this.#stream.refuse(rejection);
  }

  next(bytesMax?: number): Promise<readonly api.WatchResponse[] | undefined> {
    return this.#reader.next(bytesMax);
  }

  get needsStore(): boolean {
    return this.#stream.needsStore;
  }

  get congested(): boolean {
    return !this.#reader.ended && (this.#held !== undefined || this.#stream.congested);
  }

  close(): void {
    this.end("closed");
  }

  readonly #onAbort = (): void => this.end(rpcError("watch-canceled"));

  #armProgress(): void {
    this.#progressTimer ??= this.#timers.progressGroup().add(() => this.#stream.notifyProgress());
  }

  #checkLeader(): void {
    this.#leaderless = this.#core.leader === NO_MEMBER ? this.#leaderless + 1 : 0;
    if (this.#leaderless >= LEADERLESS_CHECKS) this.end(rpcError("no-leader"));
  }

  end(how: EtcdError | "closed"): void {
    if (!this.#reader.end(how)) return;
    this.#progressTimer?.cancel();
    this.#leaderTimer?.cancel();
    removeAbortListener(this.#context.signal, this.#onAbort);
    this.#core.access.subscriptions.delete(this);
    this.#stream.close();
    this.#onEnd(this);
  }
}

/** Anything else is a bug. */
function asEtcdError(error: unknown): EtcdError {
  if (!EtcdError.is(error)) throw error;
  return error;
}

/** Copies a request for queueing, because its bytes may point into a reused buffer. */
function ownRequest(request: api.WatchRequest): api.WatchRequest {
  return request.createRequest === undefined ? request : { ...request, createRequest: ownCreateRequest(request.createRequest) };
}

function ownCreateRequest(request: api.WatchCreateRequest): api.WatchCreateRequest {
  return { ...request, key: copyBytes(request.key), rangeEnd: copyBytes(request.rangeEnd) };
}
