/** Reads and swaps the cluster record, and measures how long it has not changed. */
import { Deadline, unlessAborted } from "../../../base/async/waiting.ts";
import type { ServerDependencies } from "../../../server/config/config.ts";
import type { ConditionalBucket, SwapResult } from "../../continuous-backup/bucket/bucket.ts";
import { probeSwaps } from "../../continuous-backup/bucket/probe.ts";
import { BucketError, messageOf } from "../../continuous-backup/errors.ts";
import { type ClusterRecord, parseRecord, recordText } from "../protocol/record.ts";
import type { Notes } from "./notes.ts";

export interface RecordView {
  /** Undefined if it is missing or damaged. */
  readonly record: ClusterRecord | undefined;
  readonly version: string | undefined;
  /** Invariant: at least this much time has passed since this version was written. */
  readonly staleMs: number;
}

export const RECORD_TIMEOUT_MS = 5000;
/** A lease must outlast its own write, and the read and the write of the next heartbeat. */
const REQUESTS_PER_LEASE = 3;
const TIMEOUT_MS_MAX = 30_000;
export const RECORD_PATH = "cluster-record";
const PROBE_PATH = "cluster-record-probe";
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
    const [record, version] = await this.#request("read", async (signal) => {
      const stored = await this.#bucket.read(RECORD_PATH, signal);
      return [stored && parseRecord(stored.text), stored?.version] as const;
    });
    return this.#see(record, version, this.#deps.clock.monotonicMs() - sentMs);
  }

  /** Undefined after a conflict. @throws BucketError; the write may still take effect */
  async swap({ version }: RecordView, record: ClusterRecord, until?: AbortSignal): Promise<RecordView | undefined> {
    const nonce = this.#nonce();
    const result = await this.#swap(RECORD_PATH, recordText(record, nonce), version, until);
    return typeof result === "string" ? undefined : this.#see({ ...record, nonce }, result.version, 0);
  }

  /** The time so far does not show a dead cluster: it had a quorum, or the bucket rejected writes. */
  restartCount(): void {
    this.#waited = undefined;
    this.view &&= { ...this.view, staleMs: 0 };
  }

  /** Probes once whether the bucket honours both conditions. @throws BucketError */
  isSupported(): Promise<boolean> {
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

  #probe(): Promise<boolean> {
    return probeSwaps(this.#bucket, {
      read: () => this.#readProbe(),
      swap: (expected) => this.#swap(PROBE_PATH, this.#nonce(), expected),
    });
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

  #see(record: ClusterRecord | undefined, version: string | undefined, requestMs: number): RecordView {
    const nowMs = this.#deps.clock.monotonicMs();
    const gapMs = this.problem === undefined ? Math.min(GAP_MS_MAX + Math.min(requestMs, this.#timeoutMs), nowMs - this.#seenMs) : 0;
    const before = this.view === undefined ? this.#waited : { ...this.view, staleMs: this.view.staleMs + gapMs };
    this.view = { record, version, staleMs: before !== undefined && before.version === version ? before.staleMs : 0 };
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
