/** Reads and swaps the claim, with a deadline for each request. */
import { Deadline, unlessAborted } from "../../../base/async/waiting.ts";
import type { ServerDependencies } from "../../../server/config/config.ts";
import type { ConditionalBucket } from "../bucket/bucket.ts";
import { probeSwaps } from "../bucket/probe.ts";
import { BucketError, messageOf } from "../errors.ts";
import { CLAIM_PATH, type Claim, claimText, parseClaim } from "../format/claim.ts";

export interface ClaimView {
  /** Undefined if it is missing or damaged. */
  readonly claim: Claim | undefined;
  readonly version: string | undefined;
}

interface Site extends Pick<ServerDependencies, "clock" | "random"> {
  readonly url: string;
  readonly signal: AbortSignal;
}

const PROBE_PATH = "owner-probe";
const TIMEOUT_MS = 10_000;

export class ClaimStore {
  readonly #bucket: ConditionalBucket;
  readonly #site: Site;

  constructor(bucket: ConditionalBucket, site: Site) {
    this.#bucket = bucket;
    this.#site = site;
  }

  /** @throws BucketError */
  async read(): Promise<ClaimView> {
    const stored = await this.#read(CLAIM_PATH);
    return { claim: stored && parseClaim(stored.text), version: stored?.version };
  }

  /**
   * A bucket that ignores the condition needs no probe: two stores then both succeed, and are no
   * worse off than without a claim. @throws BucketError; the write may still take effect
   */
  async swap({ version }: ClaimView, claim: Claim): Promise<"written" | "conflict" | "unsupported"> {
    const result = await this.#swap(CLAIM_PATH, claimText(claim), version);
    if (result !== "conflict") return result === "unsupported" ? result : "written";
    if ((await this.read()).version !== version) return result;
    // The bucket may need ETags in another form, which the probe turns on.
    const isSupported = await probeSwaps(this.#bucket, {
      read: async () => (await this.#read(PROBE_PATH))?.version,
      swap: (expected) => this.#swap(PROBE_PATH, this.#site.random.bits64().toString(16), expected),
    });
    return isSupported ? result : "unsupported";
  }

  #read(path: string): ReturnType<ConditionalBucket["read"]> {
    return this.#request("read", path, (signal) => this.#bucket.read(path, signal));
  }

  #swap(path: string, text: string, expected: string | undefined): ReturnType<ConditionalBucket["swap"]> {
    return this.#request("write", path, (signal) => this.#bucket.swap(path, text, expected, signal));
  }

  async #request<T>(action: string, path: string, send: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { clock, signal, url } = this.#site;
    const deadline = new Deadline<Error>(clock, TIMEOUT_MS, signal, {
      expired: () => new Error(`no response within ${TIMEOUT_MS / 1000} s`),
      aborted: () => signal.reason,
    });
    try {
      signal.throwIfAborted();
      return await unlessAborted(send(deadline.signal), deadline.signal);
    } catch (error) {
      throw new BucketError(`cannot ${action} the object "${path}" in ${url}: ${messageOf(error)}`, { cause: error });
    } finally {
      deadline.done();
    }
  }
}
