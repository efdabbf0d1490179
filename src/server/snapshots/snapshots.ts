/**
 * The snapshot life cycle of one member: checkpoints that allow log compaction, snapshots sent to
 * lagging followers, snapshots received from the leader, and backups. See
 * src/storage/design.md.
 */

import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { assert } from "../../base/assert.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { settlesWithin } from "../../base/async/waiting.ts";
import type { Timer } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { ClusterId, LogIndex } from "../../base/ids.ts";
import { hexId } from "../../base/ids.ts";
import type { PeerTransport, SnapshotInfo } from "../../net/peer/index.ts";
import type { SnapshotMetadata, SnapshotRequest } from "../../raft/index.ts";
import { type Backend, createBatch } from "../../storage/backend/index.ts";
import type { WriteAheadLog } from "../../storage/wal/index.ts";
import type { ServerConfig, ServerDependencies } from "../config/config.ts";
import { backendDirectory, snapshotDirectory } from "../config/directories.ts";
import type { RaftDriver } from "../consensus/raft-driver.ts";
import type { ServerStorage } from "../consensus/raft-storage.ts";
import { isDamage } from "../failures/damage.ts";
import { putFirstLink } from "../state/backend-writer.ts";
import { decodeConfState, State, type StateOptions } from "../state/state.ts";
import { beginBackup, sendBackup } from "./backup.ts";
import { SnapshotCorruptError } from "./errors.ts";
import { EtcdSource } from "./etcd-source.ts";
import { takeEtcdState } from "./etcd-state.ts";
import { IncomingStore } from "./incoming-store.ts";
import { LogRetention } from "./log-retention.ts";
import { type ReceivedState, StateReceiver } from "./receiver.ts";
import { SendBackoff } from "./send-backoff.ts";
import { copyBytesOf, StateCopy } from "./state-copy.ts";
import { StateSource } from "./state-source.ts";
import { decideSwap, finishSwap, removeSpools } from "./swap.ts";

export interface SnapshotsOptions {
  readonly config: ServerConfig;
  readonly ports: ServerDependencies;
  readonly wal: WriteAheadLog;
  readonly clusterId: ClusterId;
  readonly storage: ServerStorage;
  readonly transport: PeerTransport;
  state(): State;
  /** See `ServiceCore.reading`. */
  reading<Result>(signal: AbortSignal, read: (state: State) => Promise<Result>): Promise<Result>;
  driver(): RaftDriver;
  onFatal(error: Error): void;
  /** For metrics. */
  onTimed?(work: "backup" | "checkpoint" | "checkpoint-mark" | "snapshot-receive" | "snapshot-sync", milliseconds: number): void;
}

/** An unused prepared snapshot is released after this time, because it blocks compactions. */
const IDLE_MS = 10_000;
const IDLE_HEARTBEATS = 10;
/** Approximate payload that a single-node cluster keeps in its in-memory log. */
const SINGLE_NODE_LOG_BYTES_MAX = 8 * 1024 * 1024;
/**
 * The same once the log is compacted, and a new member needs a snapshot anyway. Entries that are
 * dropped this early are freed without a full garbage collection.
 */
const COMPACTED_LOG_BYTES_MAX = 512 * 1024;
/**
 * Startup loads the whole WAL since the last checkpoint into memory. Beyond LOG_BYTES_FREE, every
 * ENTRY_BYTES therefore count as one entry toward the next checkpoint. `logBytesMax` is the limit.
 */
const LOG_BYTES_FREE = 32 * 1024 * 1024;
const ENTRY_BYTES = 4096;
const TRIM_RETRY_MS = 1000;
/** How long a snapshot installation waits for running backups. */
const BACKUPS_END_MS = 10_000;

/** A state that is ready to be sent. */
interface Prepared {
  readonly metadata: SnapshotMetadata;
  readonly source: StateSource;
  /** What the source sends. */
  readonly copy: StateCopy;
  users: number;
  idle: Timer | undefined;
}

interface Incoming {
  readonly metadata: SnapshotMetadata;
  readonly received: ReceivedState;
}

export class Snapshots {
  readonly #options: SnapshotsOptions;
  readonly #receiver: StateReceiver;
  readonly #openStore: (index: LogIndex, sizeBytes: number) => Promise<IncomingStore>;
  readonly #abort = new AbortController();
  #prepared: Prepared | undefined;
  #preparing: Promise<void> | undefined;
  /** The lowest index that the snapshot being prepared can have. */
  #preparingIndex: LogIndex | undefined;
  readonly #backoff: SendBackoff;
  #checkpointing: Promise<void> | undefined;
  #trimming: Promise<void> | undefined;
  #trimRetry: Timer | undefined;
  /** The last index that Raft knows to be applied. The log is never trimmed past it. */
  #applied: LogIndex = 0;
  #lastCheckpoint: LogIndex;
  /** The WAL's `bytesWritten` when the last checkpoint began. */
  #loggedBytes = 0;
  /** Accepted by Raft, but not yet returned in a Ready. */
  #incoming: Incoming | undefined;
  /** Returned in a Ready, but not yet installed. */
  #installing: Incoming | undefined;
  readonly #retention: LogRetention;
  #closed = false;
  readonly #tasks = new Set<Promise<unknown>>();
  /** Backups that are being sent; each resolves at its end. */
  readonly #backups = new Set<Promise<void>>();
  /** While the store is being replaced; never rejects. */
  #replacement: Promise<void> | undefined;

  constructor(options: SnapshotsOptions) {
    this.#options = options;
    const { config, ports, clusterId } = options;
    const { clock, logger, defer, disk, openBackend } = ports;
    this.#backoff = new SendBackoff(clock);
    const place = { disk, openBackend, directory: config.inMemory ? undefined : snapshotDirectory(config) };
    this.#openStore = (index, sizeBytes) => IncomingStore.open(place, index, sizeBytes);
    this.#receiver = new StateReceiver({
      clusterId,
      clock,
      logger,
      defer,
      openStore: this.#openStore,
    });
    this.#retention = new LogRetention({
      storage: options.storage,
      clock,
      logger,
      disk,
      directory: place.directory,
      bytesMax: config.limits?.logBytesMax,
      progress: () => options.driver().status().progress,
      preparedIndex: () =>
        Math.min(this.#prepared?.metadata.index ?? Number.POSITIVE_INFINITY, this.#preparingIndex ?? Number.POSITIVE_INFINITY),
    });
    this.#lastCheckpoint = options.state().appliedIndex;
  }

  /** Removes temporary files from before the restart. */
  async start(): Promise<void> {
    const { config, ports } = this.#options;
    if (config.inMemory) return;
    try {
      await removeSpools(ports.disk, snapshotDirectory(config));
    } catch (error) {
      ports.logger.warn({ error: String(error) }, "failed to remove left-over snapshots");
    }
  }

  // -- checkpoints --

  /**
   * Called after every slice of applied entries; begins a checkpoint when enough has been applied
   * since the last.
   */
  onApplied(index: LogIndex): void {
    this.#applied = index;
    const { storage, wal, config } = this.#options;
    const logBytesMax = config.limits?.logBytesMax ?? Number.POSITIVE_INFINITY;
    const cutBytes = storage.firstIndex() > 1 ? COMPACTED_LOG_BYTES_MAX : SINGLE_NODE_LOG_BYTES_MAX;
    if (storage.bytesSinceCut > Math.min(cutBytes, logBytesMax)) this.#trimLog(index);
    const loggedBytes = wal.bytesWritten - this.#loggedBytes;
    const entries = Math.max(index - this.#lastCheckpoint, (loggedBytes - LOG_BYTES_FREE) / ENTRY_BYTES);
    if (entries > config.snapshotCount || loggedBytes > logBytesMax) this.#beginCheckpoint();
  }

  /** Checkpoints all that is applied, unless a snapshot is being installed. Never rejects. */
  async checkpointNow(): Promise<void> {
    await this.#checkpointing;
    this.#beginCheckpoint();
    await this.#checkpointing;
  }

  #beginCheckpoint(): void {
    if (this.#checkpointing !== undefined || this.#closed || this.#installing !== undefined) return;
    this.#checkpointing = this.checkpoint().then(
      () => {
        this.#checkpointing = undefined;
      },
      (error: unknown) => {
        this.#checkpointing = undefined;
        if (!this.#closed) this.#options.onFatal(Error.isError(error) ? error : new Error(String(error)));
      },
    );
  }

  /**
   * Applied entries stay in memory for lagging followers. A single-node cluster drops them, and a
   * member that joins later gets a snapshot.
   */
  #trimLog(applied: LogIndex): void {
    const { storage, state } = this.#options;
    const { voters, votersOutgoing, learners, learnersNext } = state().confState;
    const written = Math.min(applied, state().writer.written.index);
    storage.bytesSinceCut = 0;
    if (written < storage.lastIndex() || this.#trimming !== undefined) this.#trimLater();
    if (voters.length + votersOutgoing.length + learners.length + learnersNext.length <= 1) this.#retention.dropUnneeded(written);
    else if (!this.#closed && this.#installing === undefined) {
      this.#trimming ??= this.#retention
        .trim(written, state().sizeInUse)
        .catch((error: Error) => this.#options.onFatal(error))
        .finally(() => {
          this.#trimming = undefined;
        });
    }
  }

  /** If the remaining entries fill the memory, no further write will come to trim them. */
  #trimLater(): void {
    if (this.#closed) return;
    this.#trimRetry ??= this.#options.ports.clock.timer(TRIM_RETRY_MS, () => {
      this.#trimRetry = undefined;
      if (this.#installing === undefined) this.#trimLog(this.#applied);
    });
  }

  /**
   * Makes the state durable, writes a snapshot marker to the WAL, and compacts the log before it.
   */
  async checkpoint(): Promise<void> {
    const { wal, config, ports } = this.#options;
    const state = this.#options.state();
    const startMs = ports.clock.monotonicMs();
    this.#loggedBytes = wal.bytesWritten;
    const { position, confState } = await state.writer.checkpoint();
    if (position.index <= this.#lastCheckpoint && this.#lastCheckpoint > 0) return;
    const metadata: SnapshotMetadata = { index: position.index, term: position.term, confState: decodeConfState(confState) };
    const markMs = ports.clock.monotonicMs();
    await new Promise<void>((resolve, reject) => {
      wal.append({ entries: [], snapshot: metadata, mustSync: true }, (error) => (error === undefined ? resolve() : reject(error)));
    });
    const endMs = ports.clock.monotonicMs();
    this.#options.onTimed?.("checkpoint-mark", endMs - markMs);
    this.#options.onTimed?.("checkpoint", endMs - startMs);
    this.#lastCheckpoint = position.index;
    const floor = await this.#retention.compact(Math.max(0, position.index - config.snapshotCatchUpEntries));
    // 0: all are kept.
    if (config.maxWals > 0) await wal.purge(position.index, config.maxWals);
    ports.logger.info({ "snapshot-index": position.index, "compact-index": floor }, "saved snapshot");
  }

  // -- sending --

  /**
   * A snapshot at index `from` or later. Undefined while one is being prepared, in which case Raft
   * retries.
   */
  offer(from: LogIndex): SnapshotMetadata | undefined {
    const prepared = this.#prepared;
    if (prepared !== undefined && prepared.metadata.index >= Math.max(from, this.#options.storage.firstIndex() - 1))
      return prepared.metadata;
    // A snapshot prepared now would be older than `from`.
    if (this.#options.state().writer.written.index < from) return undefined;
    if (this.#preparing === undefined && !this.#closed && this.#installing === undefined) {
      this.#preparingIndex = this.#options.state().writer.written.index;
      this.#preparing = this.#track(this.#prepare()).then(
        () => {
          this.#preparing = undefined;
          this.#preparingIndex = undefined;
        },
        (error: unknown) => {
          this.#preparing = undefined;
          this.#preparingIndex = undefined;
          if (this.#closed) return;
          this.#options.ports.logger.warn({ error: String(error) }, "failed to prepare a snapshot for a slow member");
          this.#stopIfDamaged(error);
        },
      );
    }
    return undefined;
  }

  /** If this member's own store is damaged, it stops and is healed when it comes back. */
  #stopIfDamaged(error: unknown): void {
    if (isDamage(error) && !this.#closed) this.#options.onFatal(error);
  }

  async #prepare(): Promise<void> {
    const { clusterId, ports } = this.#options;
    const { clock, defer } = ports;
    const state = this.#options.state();
    // The receiver checks its disk space against this, and its store will be compressed too.
    const estimatedBytes = Math.min(state.store.bytesInUse, await state.backend.sizeBytes());
    const copy = await StateCopy.take(state);
    if (ports.pool !== undefined) copy.countIn(ports.pool);
    const metadata: SnapshotMetadata = { index: copy.position.index, term: copy.position.term, confState: copy.confState };
    const onError = (error: unknown): void => this.#stopIfDamaged(error);
    const source = new StateSource(copy, { clusterId, ...metadata }, { clock, defer, estimatedBytes, onError });
    const old = this.#prepared;
    this.#prepared = { metadata, source, copy, users: 0, idle: undefined };
    this.#armIdle(this.#prepared);
    if (old !== undefined && old.users === 0) await this.#dispose(old);
    if (this.#closed) await this.#dispose(this.#prepared);
  }

  /** Streams the snapshot that Raft decided to send, and reports the outcome to Raft. */
  send(message: SnapshotRequest): void {
    const driver = this.#options.driver();
    const prepared = this.#prepared;
    const { to } = message;
    this.#backoff.sending(to);
    if (prepared === undefined || prepared.metadata.index !== message.snapshot.metadata.index || this.#closed) {
      driver.reportSnapshot(to, "failed");
      return;
    }
    prepared.users++;
    prepared.idle?.cancel();
    const { logger } = this.#options.ports;
    const { index } = prepared.metadata;
    logger.info({ to: hexId(to), "snapshot-index": index, bytes: prepared.source.info.sizeBytes }, "sending database snapshot");
    const endTransfer = this.#retention.hold(to, index);
    const done = (outcome: "received" | "failed"): void => {
      prepared.users--;
      endTransfer(outcome);
      if (prepared.users > 0) return;
      if (prepared !== this.#prepared || this.#closed) this.#background(this.#dispose(prepared));
      else this.#armIdle(prepared);
    };
    this.#background(
      this.#sendFrom(prepared, message).then(
        () => {
          logger.info({ to: hexId(to), "snapshot-index": index }, "sent database snapshot");
          this.#backoff.arrived(to);
          done("received");
          driver.reportSnapshot(to, "received");
        },
        (error: unknown) => {
          done("failed");
          const retryMs = this.#backoff.refused(to, () => driver.reportSnapshot(to, "failed"));
          logger.warn({ to: hexId(to), error: String(error), "retry-after": `${retryMs}ms` }, "failed to send database snapshot");
        },
      ),
    );
  }

  async #sendFrom({ source, copy }: Prepared, message: SnapshotRequest): Promise<void> {
    const { transport, ports, state } = this.#options;
    if (transport.kindOf?.(message.to) !== "etcd") return transport.sendSnapshot(message, source, this.#abort.signal);
    // The version may be undecided, because deciding it can need the receiver's vote.
    const { clusterVersion } = state();
    // This pass verifies every row, so that damage stops this member before it sends anything.
    await source.verify(this.#abort.signal);
    const options = { defer: ports.defer, clusterVersion, onMoved: (bytes: number) => source.moved(bytes) };
    await transport.sendSnapshot(message, await EtcdSource.of(copy, options), this.#abort.signal);
  }

  #armIdle(prepared: Prepared): void {
    const { config, ports } = this.#options;
    prepared.idle?.cancel();
    prepared.idle = ports.clock.timer(Math.max(IDLE_MS, IDLE_HEARTBEATS * config.heartbeatMs), () => {
      if (prepared.users === 0) this.#background(this.#dispose(prepared));
    });
  }

  async #dispose(prepared: Prepared): Promise<void> {
    prepared.idle?.cancel();
    if (this.#prepared === prepared) this.#prepared = undefined;
    await prepared.source.close();
  }

  // -- backup --

  /** The store at one position, for `Maintenance.Snapshot`: blobs of the file, then its digest. */
  async *backup(signal: AbortSignal | undefined): AsyncGenerator<{ blob: Uint8Array; remainingBytes: number }> {
    const any = signal === undefined ? this.#abort.signal : AbortSignal.any([signal, this.#abort.signal]);
    const hold = await this.#options.ports.pool?.take("copy", copyBytesOf(this.#options.state()), any, abortError);
    // A reader that abandons the generator never runs `finally`.
    const release = (): void => hold?.release();
    addAbortListener(any, release);
    try {
      yield* this.#backup(any);
    } finally {
      removeAbortListener(any, release);
      release();
    }
  }

  async *#backup(any: AbortSignal): AsyncGenerator<{ blob: Uint8Array; remainingBytes: number }> {
    const { reading, ports } = this.#options;
    const { clock, defer } = ports;
    // Wait for the installation, so that the backup reads the new store.
    if (this.#replacement !== undefined) await this.#replacement;
    let end = (): void => undefined;
    const sending = new Promise<void>((resolve) => {
      end = resolve;
    });
    this.#backups.add(sending);
    try {
      const begun = await reading(any, (state) => beginBackup(state));
      const startMs = clock.monotonicMs();
      yield* sendBackup(begun, { defer, signal: any });
      this.#options.onTimed?.("backup", clock.monotonicMs() - startMs);
    } catch (error) {
      if (isDamage(error)) this.#options.onFatal(error);
      throw error;
    } finally {
      this.#backups.delete(sending);
      end();
    }
  }

  // -- receiving --

  async bytesHeld(info: SnapshotInfo): Promise<number> {
    return this.#receiver.bytesHeld(info);
  }

  /**
   * Builds a store from an incoming state beside the live one, checks all of it, and only then
   * notifies raft, so a snapshot that raft accepts is already on disk.
   */
  receive(message: SnapshotRequest, chunks: AsyncIterable<Uint8Array>, info: SnapshotInfo): Promise<void> {
    // `close` waits for this, so that its files cannot collide with those of a restarted server.
    return this.#track(this.#receive(message, chunks, info));
  }

  async #receive(message: SnapshotRequest, chunks: AsyncIterable<Uint8Array>, info: SnapshotInfo): Promise<void> {
    const { clock, logger } = this.#options.ports;
    const { metadata } = message.snapshot;
    if (metadata.index <= this.#options.state().appliedIndex) {
      // The member has already applied this index. Raft responds with its current position.
      this.#options.driver().step(message);
      return;
    }
    const startMs = clock.monotonicMs();
    const received = await (info.format === "bolt" ? this.#receiveEtcd(chunks, metadata) : this.#receiver.receive(info, chunks, metadata));
    this.#options.onTimed?.("snapshot-receive", clock.monotonicMs() - startMs);
    try {
      logger.info({ from: hexId(message.from), "snapshot-index": metadata.index, bytes: received.sizeBytes }, "received database snapshot");
      const batch = createBatch();
      putFirstLink(batch, metadata.index, metadata.term);
      await received.store.backend.write(batch);
      const syncMs = clock.monotonicMs();
      await received.store.finish();
      this.#options.onTimed?.("snapshot-sync", clock.monotonicMs() - syncMs);
      if (this.#closed) throw new Error("closed while a snapshot was being received");
    } catch (error) {
      await received.discard();
      throw error;
    }
    await this.#handToRaft(message, received);
  }

  #receiveEtcd(chunks: AsyncIterable<Uint8Array>, metadata: SnapshotMetadata): Promise<ReceivedState> {
    const { config, ports } = this.#options;
    if (config.inMemory) return Promise.reject(new SnapshotCorruptError("a member in memory takes no state of etcd"));
    const options = { ...ports, directory: snapshotDirectory(config), signal: this.#abort.signal, openStore: this.#openStore };
    const { membership } = this.#options.state();
    return this.#receiver.receiveOther(() => takeEtcdState(chunks, metadata, { ...options, knownMembers: membership.list() }));
  }

  async #handToRaft(message: SnapshotRequest, received: ReceivedState): Promise<void> {
    const { metadata } = message.snapshot;
    const driver = this.#options.driver();
    this.#incoming = { metadata, received };
    driver.step(message);
    if (driver.pendingSnapshot === metadata.index) return;
    // Raft ignored it: the log caught up during the transfer, or the sender is no longer the
    // leader.
    this.#incoming = undefined;
    await received.discard();
  }

  /**
   * Raft accepted the received state: after this a restart uses it as soon as its marker is in the
   * log.
   */
  decide(index: LogIndex): Promise<void> {
    return this.#exchange(() => this.#decide(index));
  }

  /**
   * Swaps the received store in; the applier stands still. Returns the new state, which is the
   * caller's to close.
   */
  install(index: LogIndex, stateOptions: Omit<StateOptions, "backend">): Promise<State> {
    const installing = this.#exchange(() => this.#install(index, stateOptions));
    const done = (): void => {
      this.#replacement = undefined;
    };
    this.#replacement = installing.then(done, done);
    return installing;
  }

  /**
   * Resolves when no backup is under way, or after a while: a client that reads slowly must not
   * keep this member from following.
   */
  async #backupsEnd(): Promise<void> {
    if (this.#backups.size > 0) await settlesWithin(this.#options.ports.clock, BACKUPS_END_MS, Promise.all(this.#backups));
  }

  /**
   * `close` waits for the step, and no step starts after `close`, because a restarted server may
   * open the directory immediately.
   */
  #exchange<T>(step: () => Promise<T>): Promise<T> {
    return this.#closed ? Promise.reject(rpcError("server-stopped")) : this.#track(step());
  }

  async #decide(index: LogIndex): Promise<void> {
    const { config, ports } = this.#options;
    const incoming = this.#incoming;
    assert(incoming !== undefined && incoming.metadata.index === index, "raft installs the snapshot that was received", { index });
    this.#incoming = undefined;
    this.#installing = incoming;
    if (!config.inMemory) await decideSwap(ports.disk, snapshotDirectory(config));
  }

  async #install(index: LogIndex, stateOptions: Omit<StateOptions, "backend">): Promise<State> {
    const { config, ports } = this.#options;
    const incoming = this.#installing;
    assert(incoming !== undefined && incoming.metadata.index === index, "the decided snapshot is installed", { index });
    // Wait for all work on the old store before closing it.
    await Promise.allSettled([this.#checkpointing, this.#preparing, this.#backupsEnd()]);
    const old = this.#options.state();
    await old.close();
    let backend: Backend;
    if (config.inMemory) {
      ({ backend } = incoming.received.store);
    } else {
      await finishSwap(ports.disk, snapshotDirectory(config));
      backend = await ports.openBackend(backendDirectory(config));
    }
    const state = await State.open({ ...stateOptions, backend });
    assert(state.appliedIndex === index, "the store is at the index of its snapshot", { index, applied: state.appliedIndex });
    this.#installing = undefined;
    incoming.received.release();
    this.#applied = index;
    this.#lastCheckpoint = index;
    ports.logger.info({ "snapshot-index": index, revision: state.store.revision }, "applied snapshot");
    return state;
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#trimRetry?.cancel();
    this.#abort.abort();
    await Promise.allSettled([...this.#tasks]);
    await Promise.allSettled([this.#checkpointing, this.#preparing]);
    this.#backoff.close();
    await this.#retention.close();
    if (this.#prepared !== undefined) await this.#dispose(this.#prepared);
    await this.#incoming?.received.discard();
    // Decided already: on a disk the next start finishes it.
    if (this.#installing !== undefined) await this.#installing.received.store.backend.close();
    await this.#receiver.close();
  }

  #track<T>(task: Promise<T>): Promise<T> {
    this.#tasks.add(task);
    const forget = (): void => {
      this.#tasks.delete(task);
    };
    task.then(forget, forget);
    return task;
  }

  /** Runs a task in the background and only logs its failure. */
  #background(task: Promise<unknown>): void {
    this.#track(task).catch((error: unknown) => {
      const text = EtcdError.is(error) ? error.message : String(error);
      if (!this.#closed) this.#options.ports.logger.warn({ error: text }, "snapshot work failed");
    });
  }
}
