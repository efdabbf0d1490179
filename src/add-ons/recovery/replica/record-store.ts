/** Reads and swaps the cluster record, and measures how long it has not changed. */
import { Deadline, unlessAborted } from "../../../base/async/waiting.ts";
import type { ServerDependencies } from "../../../server/config/config.ts";
import type { ConditionalBucket, SwapResult } from "../../continuous-backup/bucket/bucket.ts";
import { probeSwaps } from "../../continuous-backup/bucket/probe.ts";
import { BucketError, httpStatusOf, messageOf } from "../../continuous-backup/errors.ts";
import { type ClusterRecord, hasFailover, type Opening, parseRecord, type RecordContent, recordText } from "../protocol/record.ts";
import type { Notes } from "./notes.ts";
import { putText, readNumbered, writeNumbered } from "./numbered-record.ts";

export interface RecordView extends RecordContent {
  readonly version: string | undefined;
  /** Invariant: at least this much time has passed since this version was written. */
  readonly staleMs: number;
}

export const RECORD_TIMEOUT_MS = 5000;
/** A lease must outlast its own write, and the read and the write of the next heartbeat. */
const REQUESTS_PER_LEASE = 3;
const TIMEOUT_MS_MAX = 30_000;
const RECORD_PATH = "cluster-record";
const PROBE_PATH = "cluster-record-probe";
const FORBIDDEN = 403;
/** The bucket may have been down for the rest of a longer time between two reads. */
const GAP_MS_MAX = 3000;

type Dependencies = Pick<ServerDependencies, "clock" | "random">;

export class RecordStore {
  readonly url: string;
  /** The result of the last request that succeeded. */
  view: RecordView | undefined;
  /** The error of the last request, if it failed. */
  problem: string | undefined;
  readonly #bucket: ConditionalBucket;
  readonly #deps: Dependencies;
  readonly #signal: AbortSignal;
  #seenMs = 0;
  /** Of the newest numbered record, or 0 if the last read found none. */
  #number = 0;
  #probing: Promise<boolean> | undefined;
  readonly #timeoutMs: number;
  #waited: Notes["waited"];

  constructor(bucket: ConditionalBucket, url: string, deps: Dependencies, signal: AbortSignal, leaseMs = 0) {
    this.#timeoutMs = Math.min(TIMEOUT_MS_MAX, Math.max(RECORD_TIMEOUT_MS, Math.round(leaseMs / REQUESTS_PER_LEASE / 1000) * 1000));
    this.#bucket = bucket;
    this.url = url;
    this.#deps = deps;
    this.#signal = signal;
  }

  get keepsVersions(): boolean | undefined {
    return this.#bucket.keepsVersions;
  }

  /** Continues the count of an earlier process, if the first read shows the same version. */
  resume(waited: Notes["waited"]): void {
    this.#waited = waited;
  }

  /** @throws BucketError */
  async read(): Promise<RecordView> {
    const sentMs = this.#deps.clock.monotonicMs();
    // Failover needs swaps, so its heartbeats can spare the second request.
    const isSwapped = this.#number === 0 && this.view?.record !== undefined && hasFailover(this.view.record);
    const [content, version] = await this.#request("read", async (signal) => {
      const [swapped, numbered] = await Promise.all([
        this.#bucket.read(RECORD_PATH, signal),
        isSwapped ? undefined : readNumbered(this.#bucket, signal),
      ]);
      const stored = numbered ?? swapped;
      this.#number = numbered?.number ?? 0;
      return [parseRecord(stored?.text ?? ""), stored?.version] as const;
    });
    return this.#see(content, version, this.#deps.clock.monotonicMs() - sentMs);
  }

  /** Undefined after a conflict. @throws BucketError; the write may still take effect */
  async swap({ version }: RecordView, record: ClusterRecord | Opening, until?: AbortSignal): Promise<RecordView | undefined> {
    // No heartbeat can renew a numbered record, so members must not wait for its lease.
    if (!(await this.isSupported()))
      return this.#append(version, recordText({ ...record, failover: false, inSync: undefined }, this.#nonce()));
    const text = recordText(record, this.#nonce());
    const result = await this.#swap(RECORD_PATH, text, version, until);
    return typeof result === "string" ? undefined : this.#see(parseRecord(text), result.version, 0);
  }

  async #append(expected: string | undefined, text: string): Promise<RecordView | undefined> {
    if ((await this.read()).version !== expected) return undefined;
    this.#number += 1;
    await this.#request("write", (signal) => writeNumbered(this.#bucket, this.#number, text, signal));
    const view = await this.read();
    return view.version === text ? view : undefined;
  }

  /** The time so far does not show a dead cluster: it had a quorum, or the bucket rejected writes. */
  restartCount(): void {
    this.#waited = undefined;
    this.view &&= { ...this.view, staleMs: 0 };
  }

  /** Probes once whether the bucket can swap the record. @throws BucketError */
  isSupported(): Promise<boolean> {
    if (this.#number > 0) return Promise.resolve(false);
    this.#probing ??= this.#probe().catch((error: unknown) => {
      this.#probing = undefined;
      throw error;
    });
    return this.#probing;
  }

  /**
   * Resolves if this process has written to the bucket, and the bucket still responds.
   * @throws BucketError
   */
  async checkAccess(): Promise<void> {
    await this.isSupported();
    await this.#readProbe();
  }

  async #probe(): Promise<boolean> {
    const scratch = { read: () => this.#readProbe(), swap: (expected?: string) => this.#swap(PROBE_PATH, this.#nonce(), expected) };
    const probe = (): Promise<boolean | "denied"> =>
      probeSwaps(this.#bucket, scratch).catch((error: Error) =>
        httpStatusOf(error.cause) === FORBIDDEN ? "denied" : Promise.reject(error),
      );
    const result = await probe();
    if (result !== "denied") return result;
    // A revoked key is denied everything. A retention policy permits a new object, and only that.
    await this.#request("write", (signal) => putText(this.#bucket, `${PROBE_PATH}-${this.#nonce()}`, "", signal));
    await this.#readProbe();
    return (await probe()) === true;
  }

  async #readProbe(): Promise<string | undefined> {
    return (await this.#request("read", (signal) => this.#bucket.read(PROBE_PATH, signal)))?.version;
  }

  #swap(path: string, text: string, expected: string | undefined, until?: AbortSignal): Promise<SwapResult> {
    return this.#request("write", (signal) => this.#bucket.swap(path, text, expected, signal), until);
  }

  #nonce(): string {
    return this.#deps.random.bits64().toString(16);
  }

  #see(content: RecordContent, version: string | undefined, requestMs: number): RecordView {
    const nowMs = this.#deps.clock.monotonicMs();
    const gapMs = this.problem === undefined ? Math.min(GAP_MS_MAX + Math.min(requestMs, this.#timeoutMs), nowMs - this.#seenMs) : 0;
    const before = this.view === undefined ? this.#waited : { ...this.view, staleMs: this.view.staleMs + gapMs };
    this.view = { ...content, version, staleMs: before !== undefined && before.version === version ? before.staleMs : 0 };
    this.#seenMs = nowMs;
    this.problem = undefined;
    return this.view;
  }

  async #request<T>(action: "read" | "write", send: (signal: AbortSignal) => Promise<T>, until = this.#signal): Promise<T> {
    const deadline = new Deadline<Error>(this.#deps.clock, this.#timeoutMs, until, {
      expired: () => new Error(`no response within ${this.#timeoutMs / 1000} s`),
      aborted: () => until.reason,
    });
    try {
      until.throwIfAborted();
      return await unlessAborted(send(deadline.signal), deadline.signal);
    } catch (error) {
      if (action === "write") this.restartCount();
      this.problem = `cannot ${action} the cluster record at ${this.url}: ${messageOf(error)}`;
      throw new BucketError(this.problem, { cause: error });
    } finally {
      deadline.done();
    }
  }
}
