/**
 * Tests on a scratch object whether a bucket supports conditional writes: create-if-absent and
 * compare-and-swap. Other processes may probe the same object concurrently.
 *
 * Some releases of Ceph match an ETag only without its quotes. That is invalid HTTP, which another
 * store may take for no condition. So a swap cannot simply retry with the bare ETag.
 *
 * Invariant: a bucket switches to bare ETags only after it has rejected the current quoted one,
 * accepted the current bare one, and rejected an outdated bare one.
 */
import { BucketError } from "../errors.ts";
import { bareEtag, type ConditionalBucket, type SwapResult } from "./bucket.ts";

export interface ScratchObject {
  /** Returns its version, or undefined if it does not exist. */
  read(): Promise<string | undefined>;
  /** Each call writes a new text. */
  swap(expected: string | undefined): Promise<SwapResult>;
}

type Finding = "supported" | "unsupported" | "rejects-current-version";

/** One rejection proves nothing: AWS also reports a conflict while another write is in flight. */
const REJECTIONS_MAX = 5;
const ATTEMPTS_MAX = 100;

/** @throws BucketError if other writers prevent a result, and the errors of `scratch` */
export async function probeSwaps(bucket: ConditionalBucket, scratch: ScratchObject): Promise<boolean> {
  const finding = await probeForm(scratch, (version) => version);
  if (finding !== "rejects-current-version" || bucket.useBareEtags === undefined) return finding === "supported";
  if ((await probeForm(scratch, bareEtag)) !== "supported") return false;
  bucket.useBareEtags();
  return true;
}

async function probeForm(scratch: ScratchObject, form: (version: string) => string): Promise<Finding> {
  let version = await scratch.read();
  let rejections = 0;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    const result = await scratch.swap(version && form(version));
    if (result === "unsupported") return result;
    if (version !== undefined && result !== "conflict") return probeConflicts(scratch, form(version));
    // Also after creating it, because only an existing object shows whether reads are permitted.
    const next = await scratch.read();
    // Another process's write counts only if that process cannot have used a different form.
    if (version !== undefined && next !== version && version === bareEtag(version)) return probeConflicts(scratch, version);
    rejections = next === version ? rejections + 1 : 0;
    if (rejections === REJECTIONS_MAX) return "rejects-current-version";
    version = next;
  }
  throw new BucketError("cannot test the bucket's conditional writes, because other processes keep changing the probe object");
}

async function probeConflicts(scratch: ScratchObject, outdated: string): Promise<Finding> {
  return (await scratch.swap(outdated)) === "conflict" && (await scratch.swap(undefined)) === "conflict" ? "supported" : "unsupported";
}
