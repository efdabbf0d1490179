/**
 * In-process peer transports, for in-memory clusters, tests and the simulator. They use no sockets,
 * and every delivery waits for the given clock, so a simulated clock makes a run repeatable.
 * Messages are encoded and decoded in transit. As on a real network, no mutable state is shared,
 * the `context` of entries is lost, and invalid messages fail.
 */

import { RpcError } from "../../api/rpc-errors.ts";
import { assert } from "../../base/assert.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { pauseUnlessAborted, settlesWithin, unlessAborted } from "../../base/async/waiting.ts";
import { copyBytes } from "../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Message, SnapshotRequest } from "../../raft/index.ts";
import { errorFields, PeerTransportClosedError, PeerUnavailableError, SnapshotInProgressError } from "./errors.ts";
import { MemoryEtcdCodec } from "./etcd/memory-codec.ts";
import { isServedByEtcd, UnservedByEtcdError } from "./etcd/requests.ts";
import { infoFromEtcd, requireFitForEtcd } from "./etcd/snapshot-offer.ts";
import { type FetchedCluster, parseMembers } from "./fetch-members.ts";
import { decodeMessages, decodeSnapshotOffer, encodeMessages, encodeSnapshotOffer } from "./message-codec.ts";
import type { PeerAddress, PeerHandlers, PeerKind, PeerRequestKind, PeerTransport, SnapshotSource } from "./transport.ts";
import { SNAPSHOT_SILENCE_MS } from "./transport-context.ts";

/** What travels. */
export type Parcel =
  | { readonly type: "message"; readonly from: MemberId; readonly to: MemberId; readonly message: Message }
  | { readonly type: "request"; readonly from: MemberId; readonly to: MemberId; readonly kind: PeerRequestKind }
  | { readonly type: "response"; readonly from: MemberId; readonly to: MemberId; readonly kind: PeerRequestKind }
  | { readonly type: "snapshot-chunk"; readonly from: MemberId; readonly to: MemberId; readonly bytes: number };

/**
 * Returns the delay in ms of each copy of a parcel. `[]` drops it, `[0]` delivers it in a later
 * event-loop iteration, and `[0, 30]` delivers it twice. A dropped request or response leaves the
 * caller waiting. A dropped chunk breaks the snapshot stream.
 */
export type Route = (parcel: Parcel) => readonly number[];

const DELIVER: readonly number[] = [0];

/** Messages on their way between two members; more are dropped. */
const IN_FLIGHT_MAX = 4096;
const SNAPSHOT_ATTEMPTS_MAX = 4;
const SNAPSHOT_RETRY_MS = 100;
const RECONNECT_MS = 50;

export interface MemoryNetworkOptions {
  readonly clock: Clock;
  /**
   * Carries what has no delay (ServerDependencies.defer): a timer of the system's clock takes a
   * millisecond at least. Default: a timer of 0 ms, which keeps everything in one order under a
   * simulated clock.
   */
  readonly defer?: ((fn: () => void) => void) | undefined;
  /** Default: delivers everything without delay. */
  readonly route?: Route | undefined;
  /**
   * Delivers a parcel instead of `defer` and the clock. The simulator uses it to hold parcels for a
   * paused member.
   */
  readonly carry?: ((parcel: Parcel, delayMs: number, arrive: () => void) => void) | undefined;
  /** Selects members that use etcd's protocol with all their peers. Default: none. */
  readonly speaksEtcd?: ((member: MemberId) => boolean) | undefined;
}

export class MemoryNetwork {
  readonly clock: Clock;
  readonly #carry: (parcel: Parcel, delayMs: number, arrive: () => void) => void;
  #route: Route;
  readonly #transports = new Map<MemberId, MemoryTransport>();
  /** Nothing passes from the key to any of these. */
  readonly #cut = new Map<MemberId, Set<MemberId>>();

  readonly #speaksEtcd: (member: MemberId) => boolean;

  constructor(options: MemoryNetworkOptions) {
    const { clock } = options;
    this.clock = clock;
    this.#speaksEtcd = options.speaksEtcd ?? (() => false);
    const defer = options.defer ?? ((fn: () => void): void => void clock.timer(0, fn));
    this.#carry =
      options.carry ??
      ((_parcel, delayMs, arrive): void => {
        if (delayMs === 0) defer(arrive);
        else clock.timer(delayMs, arrive);
      });
    this.#route = options.route ?? (() => DELIVER);
  }

  /** Create a new transport for each start of a member. `clock` overrides the network's clock. */
  transport(options: { clock?: Clock } = {}): PeerTransport {
    return new MemoryTransport(this, options.clock ?? this.clock);
  }

  setRoute(route: Route): void {
    this.#route = route;
  }

  /** Blocks traffic in one direction. Parcels already in flight still arrive. */
  cut(from: MemberId, to: MemberId): void {
    this.#addCut(from, to);
    this.#transports.get(from)?.linkChanged(to);
    this.#transports.get(to)?.linkChanged(from);
  }

  heal(from: MemberId, to: MemberId): void {
    const cut = this.#cut.get(from);
    if (cut?.delete(to) === true && cut.size === 0) this.#cut.delete(from);
    this.#transports.get(from)?.linkChanged(to);
    this.#transports.get(to)?.linkChanged(from);
  }

  /** Members in different groups do not hear each other; everything else heals. */
  partition(groups: readonly (readonly MemberId[])[]): void {
    this.#cut.clear();
    groups.forEach((group, i) => {
      groups.forEach((other, j) => {
        if (i === j) return;
        for (const from of group) for (const to of other) this.#addCut(from, to);
      });
    });
    for (const transport of this.#transports.values()) transport.linksChanged();
  }

  /** For transports. False when another one has that member's address. */
  attach(member: MemberId, transport: MemoryTransport): boolean {
    if (this.#transports.has(member)) return false;
    this.#transports.set(member, transport);
    for (const other of this.#transports.values()) other.linkChanged(member);
    return true;
  }

  detach(member: MemberId, transport: MemoryTransport): void {
    if (this.#transports.get(member) !== transport) return;
    this.#transports.delete(member);
    for (const [id, other] of this.#transports) {
      other.linkChanged(member);
      if (!this.#isCut(id, member)) other.peerEnded(member);
    }
  }

  /** The protocol that the two members use with each other. */
  kindBetween(one: MemberId, other: MemberId): PeerKind {
    return this.#speaksEtcd(one) || this.#speaksEtcd(other) ? "etcd" : "holdfast";
  }

  /** Of `member`, or else of the running member that has applied most. */
  newestHandlers(member?: MemberId): PeerHandlers | undefined {
    if (member !== undefined) return this.#transports.get(member)?.handlers;
    let newest: PeerHandlers | undefined;
    for (const { handlers } of this.#transports.values()) {
      if (handlers !== undefined && (newest === undefined || handlers.appliedIndex() > newest.appliedIndex())) newest = handlers;
    }
    return newest;
  }

  /** The other end, unless it is absent or cut off. */
  reach(from: MemberId, to: MemberId): MemoryTransport | undefined {
    return this.#isCut(from, to) ? undefined : this.#transports.get(to);
  }

  /** The connection from one member to another broke, and it tries again. */
  connectAgain(from: MemberId, to: MemberId): void {
    this.#transports.get(from)?.linkChanged(to);
  }

  /** Both directions work. */
  connected(a: MemberId, b: MemberId): boolean {
    return this.reach(a, b) !== undefined && !this.#isCut(b, a);
  }

  #isCut(from: MemberId, to: MemberId): boolean {
    return this.#cut.size > 0 && this.#cut.get(from)?.has(to) === true;
  }

  #addCut(from: MemberId, to: MemberId): void {
    const known = this.#cut.get(from);
    if (known === undefined) this.#cut.set(from, new Set([to]));
    else known.add(to);
  }

  /**
   * Calls `deliver` once per copy, later, with the other end if it is there then. Returns the
   * number of copies on their way.
   */
  carry(parcel: Parcel, deliver: (to: MemoryTransport | undefined) => void): number {
    if (this.reach(parcel.from, parcel.to) === undefined) return 0;
    const delays = this.#route(parcel);
    // Partitions are checked on departure, and the receiver is looked up on arrival.
    const arrive = (): void => deliver(this.#transports.get(parcel.to));
    for (const ms of delays) this.#carry(parcel, ms, arrive);
    return delays.length;
  }
}

/** What a transport knows of one other member. */
interface Link {
  readonly peer: MemberId;
  /** True if the server listed it as a member. */
  isPeer: boolean;
  /** Raft may want to respond to it before it is known as a member. */
  heard: boolean;
  /** Undefined unless traffic flows in both directions. */
  activeSinceMs: number | undefined;
  /** Messages on their way to it. */
  inFlight: number;
  /** True if it was reported unreachable since the last message was sent to it. */
  reported: boolean;
  /** It rejects this member as removed, and this member keeps dialling it. */
  isRejected: boolean;
  /** Set from the first message on if the link uses etcd's protocol. */
  etcd: MemoryEtcdCodec | undefined;
}

export class MemoryTransport implements PeerTransport {
  readonly #network: MemoryNetwork;
  readonly #clock: Clock;
  #handlers: PeerHandlers | undefined;
  #closed = false;
  readonly #links = new Map<MemberId, Link>();
  readonly #snapshotsOut = new Set<MemberId>();
  readonly #snapshotsIn = new Set<MemberId>();
  readonly #closing = new AbortController();

  constructor(network: MemoryNetwork, clock: Clock) {
    this.#network = network;
    this.#clock = clock;
  }

  async start(handlers: PeerHandlers): Promise<void> {
    if (this.#closed) throw new PeerTransportClosedError();
    assert(this.#handlers === undefined, "transport was started twice");
    this.#handlers = handlers;
    if (this.#network.attach(handlers.memberId, this)) {
      this.linksChanged();
      return;
    }
    // As on the real wire, the peers reject everything from a duplicate.
    await this.close();
    this.#clock.timer(0, () => handlers.onDuplicate?.("it is attached to the same in-process network"));
  }

  fetchMembers(member?: MemberId): FetchedCluster | undefined {
    const handlers = this.#network.newestHandlers(member);
    if (handlers === undefined) return undefined;
    return { clusterId: handlers.clusterId, members: parseMembers(handlers.membersJson()), appliedIndex: handlers.appliedIndex() };
  }

  /** For the network. */
  get handlers(): PeerHandlers | undefined {
    return this.#handlers;
  }

  setPeers(peers: readonly PeerAddress[]): void {
    for (const link of this.#links.values()) link.isPeer = false;
    for (const { id } of peers) if (id !== this.#handlers?.memberId) this.#linkTo(id).isPeer = true;
    this.linksChanged();
    // As on a real network, a removed member is disconnected and learns why when it reconnects.
    if (this.#handlers === undefined) return;
    for (const link of this.#links.values()) if (!link.isPeer) this.#network.connectAgain(link.peer, this.#handlers.memberId);
  }

  send(messages: readonly Message[]): void {
    const handlers = this.#handlers;
    if (this.#closed || handlers === undefined) return;
    for (const message of messages) {
      assert(message.type !== "snapshot", "snapshot message was sent without its state");
      const { to } = message;
      const link = this.#links.get(to);
      if (link === undefined || !(link.isPeer || link.heard)) continue;
      if (link.inFlight >= IN_FLIGHT_MAX || this.#network.reach(handlers.memberId, to) === undefined) {
        this.#unreachable(link);
        continue;
      }
      link.reported = false;
      const etcd = this.#etcdWay(handlers, link);
      const bytes = etcd === undefined ? encodeMessages([message]) : etcd.encode(message);
      if (bytes === undefined) continue;
      const stamp = this.#stampFor(to);
      link.inFlight += this.#network.carry({ type: "message", from: handlers.memberId, to, message }, (peer) => {
        link.inFlight -= 1;
        // A change of protocol ends the connection.
        if (peer !== undefined && etcd === this.#etcdWay(handlers, link)) peer.#take(handlers, bytes, stamp);
      });
    }
  }

  async sendSnapshot(message: SnapshotRequest, source: SnapshotSource, signal: AbortSignal): Promise<void> {
    const handlers = this.#handlers;
    if (this.#closed || handlers === undefined) throw new PeerTransportClosedError();
    const { to } = message;
    if (this.#snapshotsOut.has(to)) throw new SnapshotInProgressError(to);
    this.#snapshotsOut.add(to);
    const combined = AbortSignal.any([signal, this.#closing.signal]);
    try {
      for (let attempt = 1; ; attempt++) {
        combined.throwIfAborted();
        try {
          await this.#sendSnapshotOnce(handlers, message, source, combined);
          return;
        } catch (error) {
          combined.throwIfAborted();
          // As on a real network, an error from the receiver is final.
          if (!(error instanceof StreamBroken)) throw error;
          if (attempt >= SNAPSHOT_ATTEMPTS_MAX) throw new PeerUnavailableError(to, "the snapshot could not be sent");
        }
        await pauseUnlessAborted(this.#clock, SNAPSHOT_RETRY_MS, combined);
      }
    } finally {
      this.#snapshotsOut.delete(to);
    }
  }

  request(to: MemberId, kind: PeerRequestKind, body: Uint8Array, options: { signal: AbortSignal }): Promise<Uint8Array> {
    const handlers = this.#handlers;
    if (this.#closed || handlers === undefined) return Promise.reject(new PeerTransportClosedError());
    const from = handlers.memberId;
    const { signal } = options;
    if (signal.aborted) return Promise.reject(signal.reason);
    if (this.#network.reach(from, to) === undefined) return Promise.reject(new PeerUnavailableError(to, "not connected"));
    if (this.kindOf(to) === "etcd" && !isServedByEtcd(kind)) return Promise.reject(new UnservedByEtcdError(to, kind));
    const copy = copyBytes(body);
    const stamp = this.#stampFor(to);
    return new Promise<Uint8Array>((resolve, reject) => {
      const remote = new AbortController();
      const settle = (act: () => void): void => {
        removeAbortListener(signal, onAbort);
        removeAbortListener(this.#closing.signal, onClose);
        act();
      };
      const onAbort = (): void => {
        remote.abort(new RpcError("canceled"));
        settle(() => reject(signal.reason));
      };
      const onClose = (): void => {
        remote.abort(new PeerTransportClosedError());
        settle(() => reject(new PeerTransportClosedError()));
      };
      addAbortListener(signal, onAbort);
      addAbortListener(this.#closing.signal, onClose);
      const back: Parcel = { type: "response", from: to, to: from, kind };
      this.#network.carry({ type: "request", from, to, kind }, (peer) => {
        if (peer === undefined) return;
        void peer.#serve(from, kind, copy, remote.signal, stamp).then((answer) => {
          // The response is dropped if the requester has restarted meanwhile.
          this.#network.carry(back, (self) => {
            if (self === this) settle(() => (answer instanceof Uint8Array ? resolve(answer) : reject(answer)));
          });
        });
      });
    });
  }

  kindOf(peer: MemberId): PeerKind | undefined {
    return this.#handlers === undefined ? undefined : this.#network.kindBetween(this.#handlers.memberId, peer);
  }

  takesLateProposals(): boolean {
    return this.#links.values().some((link) => link.isPeer && this.kindOf(link.peer) === "etcd");
  }

  async fetchVersion(peer: MemberId): Promise<string> {
    const from = this.#handlers?.memberId;
    const handlers = from === undefined ? undefined : this.#network.reach(from, peer)?.handlers;
    if (handlers === undefined) throw new PeerUnavailableError(peer, "not connected");
    return handlers.versionJson();
  }

  activeSince(peer: MemberId): number | undefined {
    return this.#links.get(peer)?.activeSinceMs;
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#links.clear();
    if (this.#handlers !== undefined) this.#network.detach(this.#handlers.memberId, this);
    this.#closing.abort(new PeerTransportClosedError());
  }

  linksChanged(): void {
    for (const id of [...this.#links.keys()]) this.linkChanged(id);
  }

  linkChanged(peer: MemberId): void {
    const handlers = this.#handlers;
    if (this.#closed || handlers === undefined) return;
    const link = this.#links.get(peer);
    if (link === undefined) return;
    const wasActive = link.activeSinceMs !== undefined;
    if (!link.isPeer || !this.#network.connected(handlers.memberId, peer)) {
      link.activeSinceMs = undefined;
      if (wasActive && link.isPeer) this.#unreachable(link);
      return;
    }
    if (!wasActive) {
      link.activeSinceMs = this.#clock.monotonicMs();
      link.reported = false;
      this.#later(0, () => {
        const other = this.#network.reach(peer, handlers.memberId) === this ? this.#network.reach(handlers.memberId, peer) : undefined;
        if (other?.handlers?.clusterId === handlers.clusterId) handlers.onStamp?.(peer, other.#stampFor(handlers.memberId));
      });
    }
    // As on the real wire, a removed member learns of it when it connects.
    if (this.#network.reach(handlers.memberId, peer)?.holdsRemoved(handlers.memberId) === true) this.#removed(handlers, link);
  }

  /** As on a real network, a peer's exit is detected on reconnection. */
  peerEnded(peer: MemberId): void {
    if (this.#links.get(peer)?.isPeer === true) this.#later(RECONNECT_MS, () => this.#handlers?.onEnded(peer));
  }

  /** For the other transports of the network. */
  holdsRemoved(member: MemberId): boolean {
    return this.#handlers?.isRemoved(member) === true && this.#handlers.isSpared?.(member) !== true;
  }

  #linkTo(peer: MemberId): Link {
    let link = this.#links.get(peer);
    if (link === undefined) {
      link = {
        peer,
        isPeer: false,
        heard: false,
        activeSinceMs: undefined,
        inFlight: 0,
        reported: false,
        isRejected: false,
        etcd: undefined,
      };
      this.#links.set(peer, link);
    }
    return link;
  }

  #stampFor(peer: MemberId): string | undefined {
    return this.kindOf(peer) === "etcd" ? undefined : this.#handlers?.stampFor?.(peer);
  }

  #etcdWay(handlers: PeerHandlers, link: Link): MemoryEtcdCodec | undefined {
    const { peer } = link;
    if (this.#network.kindBetween(handlers.memberId, peer) !== "etcd") return undefined;
    link.etcd ??= new MemoryEtcdCodec({ onUnsendable: (index) => void this.#later(0, () => handlers.onUnsendable?.(peer, index)) });
    return link.etcd;
  }

  #removed(handlers: PeerHandlers, link: Link): void {
    if (link.isRejected) return;
    const dial = (): void => {
      const other = link.isPeer ? this.#network.reach(handlers.memberId, link.peer) : undefined;
      link.isRejected = other?.holdsRemoved(handlers.memberId) === true;
      if (other === undefined || !link.isRejected) return;
      handlers.onRemoved(link.peer, other.#stampFor(handlers.memberId));
      this.#later(RECONNECT_MS, dial);
    };
    link.isRejected = true;
    this.#later(0, dial);
  }

  #take(sender: PeerHandlers, bytes: Uint8Array, stamp: string | undefined): void {
    if (this.#closed || this.#handlers === undefined) return;
    const etcd = this.#etcdWay(this.#handlers, this.#linkTo(sender.memberId));
    for (const message of etcd === undefined ? decodeMessages(bytes) : etcd.decode(bytes)) this.#receive(sender, message, stamp);
  }

  #receive(sender: PeerHandlers, message: Message, stamp: string | undefined): void {
    const handlers = this.#handlers;
    if (this.#closed || handlers === undefined || sender.clusterId !== handlers.clusterId) return;
    if (message.from !== sender.memberId || message.to !== handlers.memberId || handlers.isRemoved(message.from)) return;
    this.#linkTo(message.from).heard = true;
    handlers.onMessage(message, stamp);
  }

  /** The response, or the error as it would arrive. */
  async #serve(
    from: MemberId,
    kind: PeerRequestKind,
    body: Uint8Array,
    signal: AbortSignal,
    stamp: string | undefined,
  ): Promise<Uint8Array | EtcdError> {
    const handlers = this.#handlers;
    if (this.#closed || handlers === undefined) return new PeerTransportClosedError();
    try {
      return copyBytes(await handlers.onRequest(from, kind, body, { signal: AbortSignal.any([signal, this.#closing.signal]) }, stamp));
    } catch (error) {
      const { reason, code, message } = errorFields(error);
      return new EtcdError(reason, code, message);
    }
  }

  #unreachable(link: Link): void {
    if (link.reported) return;
    link.reported = true;
    this.#later(0, () => this.#handlers?.onUnreachable(link.peer));
  }

  #later(ms: number, act: () => void): Timer {
    return this.#clock.timer(ms, () => {
      if (!this.#closed) act();
    });
  }

  async #sendSnapshotOnce(handlers: PeerHandlers, message: SnapshotRequest, source: SnapshotSource, signal: AbortSignal): Promise<void> {
    const { memberId: from } = handlers;
    const { to } = message;
    const peer = this.#network.reach(from, to);
    if (peer === undefined) throw new StreamBroken();
    const receiver = peer.#handlers;
    if (receiver === undefined || receiver.isRemoved(from) || receiver.clusterId !== handlers.clusterId) throw new StreamBroken();
    if (peer.#snapshotsIn.has(from)) throw new StreamBroken();
    peer.#snapshotsIn.add(from);
    const ended = AbortSignal.any([signal, peer.#closing.signal]);
    const stream = { broken: false };
    const receive = async (): Promise<void> => {
      try {
        const etcd = this.kindOf(to) === "etcd";
        if (etcd) requireFitForEtcd(message, source, (index) => void this.#later(0, () => handlers.onUnsendable?.(to, index)));
        const offer = etcd
          ? { info: infoFromEtcd(message.snapshot.metadata), message }
          : decodeSnapshotOffer(encodeSnapshotOffer(source.info, message));
        const { info } = offer;
        const held = etcd ? 0 : await receiver.snapshotBytesHeld(info);
        const chunks = unlessSilent(peer.#clock, this.#chunks(to, source, held, ended, stream), stream);
        await receiver.onSnapshot(offer.message, chunks, info, this.#stampFor(to));
      } catch (error) {
        if (stream.broken) throw new StreamBroken();
        const fields = errorFields(error);
        throw new EtcdError(fields.reason, fields.code, fields.message, { cause: error });
      } finally {
        peer.#snapshotsIn.delete(from);
      }
    };
    // A handler that does not return must not hold the sender beyond its own end.
    await unlessAborted(receive(), ended, () => new StreamBroken());
  }

  async *#chunks(
    to: MemberId,
    source: SnapshotSource,
    offset: number,
    signal: AbortSignal,
    stream: { broken: boolean },
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const from = this.#handlers?.memberId;
    assert(from !== undefined, "snapshot was sent before the transport started");
    for await (const chunk of source.read(offset)) {
      const bytes = copyBytes(chunk);
      const parcel: Parcel = { type: "snapshot-chunk", from, to, bytes: bytes.length };
      const arrived = await new Promise<boolean>((resolve) => {
        const stop = (): void => resolve(false);
        addAbortListener(signal, stop);
        const copies = this.#network.carry(parcel, (peer) => {
          if (peer === undefined) return;
          removeAbortListener(signal, stop);
          resolve(true);
        });
        if (copies === 0 || signal.aborted) stop();
      });
      if (!arrived) {
        stream.broken = true;
        throw new StreamBroken();
      }
      yield bytes;
    }
  }
}

/** As on a real network, a stalled sender must not block a snapshot from another sender. */
async function* unlessSilent(
  clock: Clock,
  chunks: AsyncGenerator<Uint8Array, void, undefined>,
  stream: { broken: boolean },
): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    for (;;) {
      const next = chunks.next();
      if (!(await settlesWithin(clock, SNAPSHOT_SILENCE_MS, next))) {
        stream.broken = true;
        throw new StreamBroken();
      }
      const { done, value } = await next;
      if (done === true) return;
      yield value;
    }
  } finally {
    // Not awaited, because it settles only when the sender resumes.
    chunks.return().catch(() => undefined);
  }
}

/** The stream of a snapshot ended before its time; another attempt may succeed. */
class StreamBroken extends EtcdError {
  constructor() {
    super("peer-unavailable", GrpcCode.Unavailable, "the snapshot stream broke off");
    this.name = "StreamBroken";
  }
}
