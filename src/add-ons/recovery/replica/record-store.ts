/** Reads and swaps the cluster record, and measures how long it has not changed. */
import { Deadline, unlessAborted } from "../../../base/async/waiting.ts";
import type { ServerDependencies } from "../../../server/config/config.ts";
import type { ConditionalBucket, SwapResult } from "../../continuous-backup/bucket/bucket.ts";
import { BucketError, messageOf } from "../../continuous-backup/errors.ts";
import { type ClusterRecord, parseRecord, recordText } from "../protocol/record.ts";

export interface RecordView {
  /** Undefined if it is missing or damaged. */
  readonly record: ClusterRecord | undefined;
  readonly version: string | undefined;
  /** Invariant: at least this much time has passed since this version was written. */
  readonly staleMs: number;
}

export const RECORD_TIMEOUT_MS = 5000;
export const RECORD_PATH = "cluster-record";
const PROBE_PATH = "cluster-record-probe";
/** The bucket may have been down for the rest of a longer time between two reads. */
const GAP_MS_MAX = 3000;
const PROBE_ATTEMPTS = 5;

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
  #isSupported: boolean | undefined;

  constructor(bucket: ConditionalBucket, url: string, deps: Dependencies, signal: AbortSignal) {
    this.#bucket = bucket;
    this.url = url;
    this.#deps = deps;
    this.#signal = signal;
  }

  /** @throws BucketError */
  async read(): Promise<RecordView> {
    const [record, version] = await this.#request("read", async (signal) => {
      const stored = await this.#bucket.read(RECORD_PATH, signal);
      return [stored && parseRecord(stored.text), stored?.version] as const;
    });
    return this.#see(record, version);
  }

  /** Undefined after a conflict. @throws BucketError; the write may still take effect */
  async swap({ version }: RecordView, record: ClusterRecord): Promise<RecordView | undefined> {
    const result = await this.#swap(RECORD_PATH, recordText(record, this.#nonce()), version);
    return typeof result === "string" ? undefined : this.#see(record, result.version);
  }

  /**
   * If the bucket rejects writes, a running cluster could not have renewed its heartbeat either.
   */
  onWriteFailed(): void {
    this.view &&= { ...this.view, staleMs: 0 };
  }

  /** Probes once whether the bucket honours both conditions. @throws BucketError */
  async isSupported(): Promise<boolean> {
    this.#isSupported ??= await this.#probe();
    return this.#isSupported;
  }

  async #probe(): Promise<boolean> {
    const swap = (expected: string | undefined): Promise<SwapResult> => this.#swap(PROBE_PATH, this.#nonce(), expected);
    const read = async (): Promise<string | undefined> =>
      (await this.#request("read", (signal) => this.#bucket.read(PROBE_PATH, signal)))?.version;
    let version = await read();
    for (let attempt = 0; attempt < PROBE_ATTEMPTS; attempt += 1) {
      const result = await swap(version);
      if (result === "unsupported") return false;
      const next = result === "conflict" ? await read() : result.version;
      // It does not matter whether this process or another one has outdated the version.
      if (version !== undefined && next !== version) return (await swap(version)) === "conflict" && (await swap(undefined)) === "conflict";
      version = next;
    }
    // It rejects the right version too.
    return false;
  }

  #swap(path: string, text: string, expected: string | undefined): Promise<SwapResult> {
    return this.#request("write", (signal) => this.#bucket.swap(path, text, expected, signal));
  }

  #nonce(): string {
    return this.#deps.random.bits64().toString(16);
  }

  #see(record: ClusterRecord | undefined, version: string | undefined): RecordView {
    const nowMs = this.#deps.clock.monotonicMs();
    const gapMs = this.problem === undefined ? Math.min(GAP_MS_MAX, nowMs - this.#seenMs) : 0;
    this.view = { record, version, staleMs: this.view !== undefined && this.view.version === version ? this.view.staleMs + gapMs : 0 };
    this.#seenMs = nowMs;
    this.problem = undefined;
    return this.view;
  }

  async #request<T>(action: "read" | "write", send: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const deadline = new Deadline<Error>(this.#deps.clock, RECORD_TIMEOUT_MS, this.#signal, {
      expired: () => new Error(`no response within ${RECORD_TIMEOUT_MS / 1000} s`),
      aborted: () => this.#signal.reason,
    });
    try {
      this.#signal.throwIfAborted();
      return await unlessAborted(send(deadline.signal), deadline.signal);
    } catch (error) {
      if (action === "write") this.onWriteFailed();
      this.problem = `cannot ${action} the cluster record at ${this.url}: ${messageOf(error)}`;
      throw new BucketError(this.problem, { cause: error });
    } finally {
      deadline.done();
    }
  }
}
