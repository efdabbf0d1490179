import { type ResponseHeader, rpcError, type WatchCreateRequest, type WatchResponse, type WatchResponsePart } from "../api/index.ts";
import { assert } from "../base/assert.ts";
import { atOnce } from "../base/async/steps.ts";
import { type KeyString, keyStringOf } from "../base/bytes/bytes.ts";
import { endOf } from "../base/bytes/range-end.ts";
import { type EtcdError, GrpcCode } from "../base/errors.ts";
import type { Revision } from "../base/ids.ts";
import { EventsAnswer } from "./answer.ts";
import { type Backlogs, droppable } from "./backlogs.ts";
import { EVENT_OBJECT_BYTES, fragmentsOf, isTooLarge, type Piece } from "./backpressure.ts";
import { varintBytes } from "./encoded-size.ts";
import type { WatchStreamInterface, WatchStreamOptions } from "./hub.contract.ts";
import { LargeAnswer } from "./large-answer.ts";
import { headerOf, isCaughtUp, NO_WATCH_ID, periodEnds, response } from "./progress.ts";
import { QueueBudget } from "./queue-budget.ts";
import type { Share } from "./revision-survey.ts";
import type { Selection, Selections } from "./selection.ts";
import type { SharedEvent } from "./watch-event.ts";
import { Watcher, WatchOption } from "./watcher.ts";

/**
 * The fixed cost of a response against the queue limit. Without it, empty responses would be
 * unbounded.
 */
const RESPONSE_BYTES = 96;
/**
 * Under load, unread events of several revisions are merged into one response per watcher, up to
 * about this size. A message costs the client more than an event does.
 */
const JOINED_BYTES_MAX = 16 * 1024;
/** At this many unread control responses, the stream signals its owner to stop reading requests. */
const CONTROL_UNREAD_CONGESTED = 1024;
/**
 * At this many, the owner has ignored the backpressure signal, and further requests are rejected.
 */
const CONTROL_UNREAD_MAX = 65_536;

/** A stream that waits for a previous key-value requests those of this many responses. */
const REQUESTED_AHEAD = 64;

const TOO_MANY_WATCHERS = "etcdserver: too many requests";
const COMPACTED = "etcdserver: mvcc: required revision has been compacted";
const EMPTY_RANGE = "mvcc: watcher range is empty";
const DUPLICATE_ID = "mvcc: duplicate watch ID provided on the WatchStream";

/** Takes the place of a response that has been read. */
const TAKEN = response(NO_WATCH_ID, headerOf(0));

const FilterNumber = { noPut: 0, noDelete: 1 } as const;

/** The part of the hub that its streams use. */
export interface StreamHost {
  readonly streamBytesMax: number;
  readonly fragmentBytes: number;
  readonly watchersPerStreamMax: number;
  /** True if the watchers of all streams have used up their memory. */
  isFull(): boolean;
  /** As `BatchingThreshold.shouldBatch`. */
  shouldBatch(revision: Revision): boolean;
  /** The last notified revision: everything up to it was queued for the synced watchers. */
  notified(): Revision;
  /**
   * True while a revision is being delivered to the synced watchers. No progress may be reported
   * then.
   */
  isHandingOut(): boolean;
  /** Calls the stream's `requestProgress` again when the delivery has finished. */
  askLater(stream: WatchStream): void;
  /** The store's revision. It exceeds `notified` while a notification is pending. */
  current(): Revision;
  /** Indexes a new watcher and starts serving it. */
  add(watcher: Watcher): void;
  /** Removes a watcher that is not `compacted`. */
  remove(watcher: Watcher): void;
  /** Resumes the stream's stalled watchers after its queue has drained. */
  resume(stream: WatchStream): void;
  /** Requests the loads for those events that are pending, and wakes the stream after the next load. */
  awaitPrevious?(stream: WatchStream, events: readonly SharedEvent[]): void;
  /** Marks the stream as readable. The next `flush` notifies its owner. */
  readable(stream: WatchStream): void;
  flush(): void;
  countPending(events: number): void;
  closed(stream: WatchStream): void;
  /** Undefined if dropped events could not be read again. */
  readonly backlogs?: Backlogs;
}

/** One client's stream: its watchers and its queue of unread responses. */
export class WatchStream implements WatchStreamInterface {
  readonly #host: StreamHost;
  readonly #onReadable: () => void;
  readonly #options: WatchStreamOptions;
  readonly #budget: QueueBudget;
  readonly #watchers = new Map<bigint, Watcher>();
  #nextId = 0n;
  /** Watchers stalled by backpressure (the queue was full), longest waiting first. */
  readonly stalled = new Set<Watcher>();
  /** The number of watchers that are not synced. */
  unsynced = 0;
  /** The number of the last store read that was made for one of its watchers. */
  lastRead = 0;
  /** The highest start revision that any watcher has requested. */
  #latestStart = 0;

  /** Responses from #head on are unread. #sizes holds their sizes at the same indexes. */
  #queue: (WatchResponse | LargeAnswer)[] = [];
  #sizes: number[] = [];
  #head = 0;
  /**
   * The number of responses before #queue[0]. Adding a queue index gives a response's sequence
   * number.
   */
  #before = 0;
  /**
   * Responses from this sequence number on accept more events: they are unread, and no later
   * response reports the stream's progress.
   */
  #openFrom = 0;
  /** The id of the last queued `Selections`, whose event objects the stream's other watchers share. */
  #lastQueued = 0;
  /** The number of those events that filters have kept out of the count so far. */
  #uncountedEvents = 0;
  #controlUnread = 0;
  /** The owner's last `take` returned nothing, so the next response must trigger `onReadable`. */
  #awaited = true;
  #closed = false;

  constructor(host: StreamHost, onReadable: () => void, options: WatchStreamOptions = {}) {
    this.#host = host;
    this.#options = options;
    this.#budget = new QueueBudget(host.streamBytesMax, options.pool);
    this.#onReadable = onReadable;
  }

  // -- requests --

  /**
   * @throws RpcError too-many-requests if the owner keeps sending requests without reading
   * responses. The owner must then end the stream.
   */
  create(request: WatchCreateRequest): void {
    if (!this.#admit()) return;
    const host = this.#host;
    const start = request.key.length === 0 ? ("\0" as KeyString) : keyStringOf(request.key);
    const end = request.rangeEnd.length === 0 ? undefined : endOf(request.rangeEnd);
    const { startRevision } = request;
    const reason = this.#reasonAgainst(start, end, startRevision, request.watchId);
    if (reason !== undefined) {
      this.#answerRefusal(reason);
      return;
    }
    const id = request.watchId !== 0n ? request.watchId : this.#pickId();
    const current = host.current();
    const first = startRevision === 0 ? current + 1 : startRevision;
    const watcher = new Watcher(this, id, start, end, startRevision, first, optionsOf(request));
    this.#watchers.set(id, watcher);
    this.#latestStart = Math.max(this.#latestStart, startRevision);
    const created = response(id, headerOf(current));
    created.created = true;
    this.#pushControl(created);
    host.add(watcher);
    host.flush();
  }

  /** @throws RpcError as `create`. */
  cancel(watchId: bigint): void {
    const watcher = this.#watchers.get(watchId);
    if (watcher !== undefined && this.#admit()) this.#cancel(watcher, "");
  }

  /** Ends a watcher that may no longer read its range. Its queued events are still delivered. */
  revoke(watcher: Watcher, error: EtcdError): void {
    // The client knows that a compacted watcher has ended.
    if (watcher.state !== "compacted" && watcher.state !== "closed") this.#cancel(watcher, cancelReasonOf(error));
  }

  #cancel(watcher: Watcher, reason: string): void {
    this.#watchers.delete(watcher.id);
    if (watcher.state !== "compacted") this.#host.remove(watcher);
    else this.unsynced -= 1;
    watcher.state = "closed";
    const canceled = response(watcher.id, headerOf(this.#host.current()));
    canceled.canceled = true;
    canceled.cancelReason = reason;
    this.#pushControl(canceled);
    this.#host.flush();
  }

  /** @throws RpcError as `create`. */
  refuse(error: EtcdError): void {
    if (this.#admit()) this.#answerRefusal(cancelReasonOf(error));
  }

  requestProgress(): void {
    if (this.#closed || this.#watchers.size === 0 || this.unsynced > 0) return;
    if (this.#host.isHandingOut()) {
      this.#host.askLater(this);
      return;
    }
    const notified = this.#host.notified();
    // All watchers are synced. Scan them only if one may have a future start revision, because
    // there can be thousands of watchers and of progress requests.
    if (this.#latestStart > notified) for (const watcher of this.#watchers.values()) if (!isCaughtUp(watcher, notified)) return;
    this.#pushProgress(NO_WATCH_ID, notified);
    this.#host.flush();
  }

  notifyProgress(): void {
    if (this.#closed || this.#host.isHandingOut()) return;
    const notified = this.#host.notified();
    for (const watcher of this.#watchers.values()) this.notifyProgressOf(watcher, notified);
    this.#host.flush();
  }

  /**
   * Does {@link notifyProgress} for one watcher, which has received everything up to `notified`.
   */
  notifyProgressOf(watcher: Watcher, notified: Revision): void {
    if (periodEnds(watcher, notified)) this.#pushProgress(watcher.id, notified);
  }

  // -- called by the owner --

  take(bytesMax: number): WatchResponsePart[] {
    for (let first = this.#queue[this.#head]; first instanceof LargeAnswer; first = this.#queue[this.#head]) {
      const piece = first.take(this.#options.takesParts === true, this.#makeReadable);
      if (first.isOver) this.#dequeue(1, RESPONSE_BYTES);
      if (piece !== undefined) return [piece];
      if (!first.isOver) break;
    }
    const taken: WatchResponse[] = [];
    let bytes = 0;
    let objectBytes = 0;
    let events = 0;
    for (let at = this.#head; at < this.#queue.length && (taken.length === 0 || bytes < bytesMax); at += 1) {
      const one = this.#queue[at] as WatchResponse | LargeAnswer;
      if (one instanceof LargeAnswer || (hasPending(one) && this.#mustWait(at))) break;
      bytes += this.#sizes[at] as number;
      if (one instanceof EventsAnswer) objectBytes += one.objectBytes;
      if (one.events.length === 0) this.#controlUnread -= 1;
      else events += one.events.length;
      taken.push(one);
    }
    if (events > 0) this.#host.countPending(-events);
    if (taken.length === 0) this.#awaited = !this.#closed;
    else this.#dequeue(taken.length, bytes + objectBytes);
    return taken;
  }

  /** For the response at `at`, which has a pending event. A compacted value needs no wait. */
  #mustWait(at: number): boolean {
    const ahead = this.#queue.slice(at, at + REQUESTED_AHEAD).flatMap((one) => (one instanceof LargeAnswer ? [] : one.events));
    this.#host.awaitPrevious?.(this, ahead as SharedEvent[]);
    return hasPending(this.#queue[at] as WatchResponse);
  }

  #dequeue(count: number, bytes: number): void {
    // A slow client's queue may not be empty for a long time, and must not retain what was taken.
    this.#queue.fill(TAKEN, this.#head, this.#head + count);
    this.#head += count;
    this.#openFrom = Math.max(this.#openFrom, this.#before + this.#head);
    this.#count(-bytes);
    if (this.#head === this.#queue.length) this.#emptyQueue();
    else if (this.#head >= 1024 && this.#head * 2 >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head);
      this.#sizes = this.#sizes.slice(this.#head);
      this.#before += this.#head;
      this.#head = 0;
    }
    if (this.stalled.size > 0 && this.#budget.isDrained) this.#host.resume(this);
  }

  /** A piece of a large revision has been read from the store. */
  readonly #makeReadable = (): void => {
    this.wake();
    this.#host.flush();
  };

  get watcherCount(): number {
    return this.#watchers.size;
  }

  /** True when the owner should stop reading requests until it has read responses. */
  get congested(): boolean {
    return this.#controlUnread >= CONTROL_UNREAD_CONGESTED;
  }

  /** True if a watcher catches up, or the next response waits for a read of the store. */
  get needsStore(): boolean {
    const next = this.#queue[this.#head];
    if (next instanceof LargeAnswer || (next !== undefined && hasPending(next))) return true;
    return this.unsynced > 0 && this.#watchers.values().some(({ state }) => state !== "synced" && state !== "compacted");
  }

  /** Bytes waiting unread. */
  get queuedBytes(): number {
    return this.#budget.bytes;
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const watcher of this.#watchers.values()) {
      if (watcher.state !== "compacted") this.#host.remove(watcher);
      watcher.state = "closed";
    }
    this.#watchers.clear();
    this.unsynced = 0;
    let events = 0;
    for (const one of this.#queue) {
      if (one instanceof LargeAnswer) one.close();
      else events += one.events.length;
    }
    if (events > 0) this.#host.countPending(-events);
    this.#emptyQueue();
    this.#count(-this.#budget.bytes);
    this.#controlUnread = 0;
    this.#awaited = false;
    this.#host.closed(this);
  }

  // -- called by the hub --

  get watchers(): Iterable<Watcher> {
    return this.#watchers.values();
  }

  /** Calls the owner back, unless the stream was closed meanwhile. */
  tell(): void {
    if (!this.#closed) this.#onReadable();
  }

  /** True when the queue has no space for another response. */
  get full(): boolean {
    return !this.nothingUnread && this.roomBytes <= 0;
  }

  /** True when the queue is empty. It then accepts a response of any size. */
  get nothingUnread(): boolean {
    return this.#head === this.#queue.length;
  }

  /** Bytes of events that still fit into a response within the budget; may be negative. */
  get roomBytes(): number {
    return this.#budget.freeBytes - RESPONSE_BYTES;
  }

  /** Whether a response with these events may be queued, if need be at a slower stream's cost. */
  hasRoomFor(selection: Selection, from: Selections): boolean {
    const bytes = selection.bytes + this.#newEventsOf(selection, from) * EVENT_OBJECT_BYTES;
    if (this.#hasRoom(bytes)) return true;
    this.makeRoom(this.#host.notified(), bytes);
    return this.#hasRoom(bytes);
  }

  /** See `Backlogs.makeRoom`. */
  makeRoom(revision: Revision, bytes: number): void {
    this.#host.backlogs?.makeRoom(this, revision, bytes + RESPONSE_BYTES);
  }

  /** So many events were read from the store for one of its watchers. */
  onHistoryRead(events: number): void {
    this.#options.onHistoryRead?.(events);
  }

  lacksPool(bytes: number): boolean {
    return this.#budget.lacksPool(bytes);
  }

  watcher(id: bigint): Watcher | undefined {
    return this.#watchers.get(id);
  }

  /**
   * Removes each watcher's last responses while `canDrop` accepts them, and returns them in
   * reverse. It never splits the fragments of a response. It keeps the first response, whose
   * reading resumes stalled watchers.
   */
  dropLast(canDrop: (response: WatchResponse) => boolean): WatchResponse[] {
    const places = droppable(this.#queue, this.#head, canDrop);
    const dropped = Array.from(places, (at) => this.#queue[at] as WatchResponse);
    let bytes = 0;
    for (const at of places) bytes += this.#sizes[at] as number;
    this.#queue = this.#queue.filter((_, at) => !places.has(at));
    this.#sizes = this.#sizes.filter((_, at) => !places.has(at));
    for (const one of dropped) {
      if (one instanceof EventsAnswer) bytes += one.objectBytes;
      if (one.events.length === 0) this.#controlUnread -= 1;
      else this.#host.countPending(-one.events.length);
    }
    // The remaining responses have moved, so their sequence numbers are not used again.
    this.#before += dropped.length;
    this.#openFrom = this.#before + this.#queue.length;
    this.#count(-bytes);
    return dropped;
  }

  #hasRoom(bytes: number): boolean {
    return this.nothingUnread || bytes <= this.roomBytes;
  }

  #newEventsOf(selection: Selection, from: Selections): number {
    return Math.min(selection.events.length, this.#uncountedEventsOf(from));
  }

  #uncountedEventsOf(from: Selections): number {
    return from.id === this.#lastQueued ? this.#uncountedEvents : from.eventCount;
  }

  /** Queues events, complete revisions, for one watcher. `header` and `selection` are kept. */
  pushEvents(watcher: Watcher, header: ResponseHeader, selection: Selection, from: Selections): void {
    const { events, bytes } = selection;
    const { fragmentBytes } = this.#host;
    if (isTooLarge(watcher, events, bytes, fragmentBytes)) {
      selection.use();
      this.pushPieces(watcher, header, atOnce(fragmentsOf(events, fragmentBytes)), events.length);
      return;
    }
    this.#beginEvents(watcher, events.length);
    // The objects of a small event take over ten times its encoded size. Each backlog counts them,
    // because any stream may be the last to hold them. An empty queue does not, or one large
    // revision would stall the streams that keep up.
    const newEvents = this.#newEventsOf(selection, from);
    const objectBytes = this.nothingUnread ? 0 : newEvents * EVENT_OBJECT_BYTES;
    this.#uncountedEvents = this.#uncountedEventsOf(from) - newEvents;
    this.#lastQueued = from.id;
    const batches = watcher.answer >= this.#openFrom && this.#host.shouldBatch(header.revision);
    if (!batches || !this.#extend(watcher.answer - this.#before, header, selection, from)) {
      watcher.answer = this.#before + this.#queue.length;
      this.#push(new EventsAnswer(watcher.id, header, selection), RESPONSE_BYTES + bytes);
    }
    if (objectBytes === 0) return;
    (this.#queue[watcher.answer - this.#before] as EventsAnswer).objectBytes += objectBytes;
    this.#count(objectBytes);
  }

  /** Appends events to a queued response. Returns false if the response would become too large. */
  #extend(at: number, header: ResponseHeader, selection: Selection, from: Selections): boolean {
    const bytes = (this.#sizes[at] as number) + selection.bytes;
    if (bytes > JOINED_BYTES_MAX || bytes >= this.#host.fragmentBytes) return false;
    (this.#queue[at] as EventsAnswer).extend(header, selection, from);
    this.#sizes[at] = bytes;
    this.#count(selection.bytes);
    return true;
  }

  /** Like `pushEvents`, for events that are already fragmented. `eventCount` is their total. */
  pushPieces(watcher: Watcher, header: ResponseHeader, pieces: readonly Piece[], eventCount: number): void {
    this.#beginEvents(watcher, eventCount);
    // Later events must come after these, so they may not join an earlier response.
    watcher.answer = -1;
    const last = pieces.at(-1);
    for (const piece of pieces) this.#pushPiece(watcher, header, piece.events, piece.bytes, piece !== last);
  }

  /** False if the owner keeps a revision's events as objects, and has no memory for these. */
  canHold({ bytes, count }: Share): boolean {
    return bytes + count * EVENT_OBJECT_BYTES <= (this.#options.objectBytesMax ?? Number.POSITIVE_INFINITY);
  }

  pushLarge(answer: LargeAnswer): void {
    const { watcher } = answer;
    watcher.quiet = false;
    watcher.answer = -1;
    this.#push(answer, RESPONSE_BYTES);
  }

  #beginEvents(watcher: Watcher, eventCount: number): void {
    assert(eventCount > 0 && !this.#closed, "a response has no events, or its stream is closed");
    watcher.quiet = false;
    this.#host.countPending(eventCount);
  }

  /** Queues the response that cancels a watcher as compacted. */
  pushCompacted(watcher: Watcher, compactRevision: Revision): void {
    const canceled = response(watcher.id, headerOf(0));
    canceled.canceled = true;
    canceled.compactRevision = compactRevision;
    this.#pushControl(canceled);
  }

  #pushPiece(watcher: Watcher, header: ResponseHeader, events: SharedEvent[], bytes: number, more: boolean): void {
    const one = response(watcher.id, header);
    one.events = events;
    one.fragment = more;
    this.#push(one, RESPONSE_BYTES + bytes + events.length * EVENT_OBJECT_BYTES);
  }

  #reasonAgainst(start: KeyString, end: KeyString | undefined, startRevision: Revision, watchId: bigint): string | undefined {
    if (startRevision < 0) return COMPACTED;
    if (end !== undefined && end <= start) return EMPTY_RANGE;
    if (this.#watchers.size >= this.#host.watchersPerStreamMax || this.#host.isFull()) return TOO_MANY_WATCHERS;
    return watchId !== 0n && this.#watchers.has(watchId) ? DUPLICATE_ID : undefined;
  }

  #answerRefusal(reason: string): void {
    const refusal = response(NO_WATCH_ID, headerOf(this.#host.current()));
    refusal.created = true;
    refusal.canceled = true;
    refusal.cancelReason = reason;
    this.#pushControl(refusal);
    this.#host.flush();
  }

  #pushControl(control: WatchResponse): void {
    this.#controlUnread += 1;
    this.#push(control, RESPONSE_BYTES + varintBytes(control.cancelReason.length) + control.cancelReason.length);
    this.#openFrom = this.#before + this.#queue.length;
  }

  /**
   * Queues a progress response after all queued events, or drops it. If it overtook an event, a
   * resuming client would miss that event (catalogue BT1).
   */
  #pushProgress(watchId: bigint, notified: Revision): void {
    if (!this.#hasRoom(0) || this.congested) return;
    this.#pushControl(response(watchId, headerOf(notified)));
  }

  #push(one: WatchResponse | LargeAnswer, bytes: number): void {
    this.#queue.push(one);
    this.#sizes.push(bytes);
    this.#count(bytes);
    this.wake();
  }

  #count(bytes: number): void {
    const wasPooled = this.#budget.isPooled;
    this.#budget.add(bytes);
    if (wasPooled || this.#budget.isPooled) this.#host.backlogs?.update(this, this.#budget.isPooled);
  }

  /** Marks the stream as readable if its owner waits for a response. */
  wake(): void {
    if (!this.#awaited) return;
    this.#awaited = false;
    this.#host.readable(this);
  }

  #emptyQueue(): void {
    this.#before += this.#queue.length;
    this.#queue = [];
    this.#sizes = [];
    this.#head = 0;
  }

  /**
   * Returns false if the stream is closed. Control responses cannot be dropped, so this rejects
   * requests while too many are unread.
   */
  #admit(): boolean {
    if (this.#closed) return false;
    if (this.#controlUnread >= CONTROL_UNREAD_MAX) throw rpcError("too-many-requests");
    return true;
  }

  /**
   * The counter never decreases, so the id of a cancelled watcher is not reassigned automatically.
   */
  #pickId(): bigint {
    while (this.#watchers.has(this.#nextId)) this.#nextId += 1n;
    const id = this.#nextId;
    this.#nextId += 1n;
    return id;
  }
}

/** The error as Go's gRPC library prints it. */
function cancelReasonOf({ grpcCode, message }: EtcdError): string {
  const code = Object.entries(GrpcCode).find(([, number]) => number === grpcCode)?.[0] ?? "Unknown";
  return `rpc error: code = ${code} desc = ${message}`;
}

function hasPending({ events }: WatchResponse): boolean {
  for (const event of events) if ((event as SharedEvent).pending !== undefined) return true;
  return false;
}

/** Filters with unknown numbers are ignored. */
function optionsOf(request: WatchCreateRequest): number {
  let options = 0;
  for (const filter of request.filters) {
    if (filter === FilterNumber.noPut) options |= WatchOption.noPut;
    else if (filter === FilterNumber.noDelete) options |= WatchOption.noDelete;
  }
  if (request.prevKv) options |= WatchOption.prevKv;
  if (request.fragment) options |= WatchOption.fragment;
  if (request.progressNotify) options |= WatchOption.progressNotify;
  return options;
}
