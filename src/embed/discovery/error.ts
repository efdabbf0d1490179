import { EtcdError, GrpcCode } from "../../base/errors.ts";

export type DiscoveryFailure = "size-not-found" | "bad-size" | "full" | "bad-member";

const TEXTS: Readonly<Record<DiscoveryFailure, string>> = {
  "size-not-found": "discovery: size key not found",
  "bad-size": "discovery: size key is bad",
  full: "discovery: cluster is full",
  "bad-member": "discovery: invalid peer URL",
};

/**
 * The registry cannot be joined: its token is used up, or it was never set up. Trying again does
 * not help.
 */
export class DiscoveryError extends EtcdError {
  readonly failure: DiscoveryFailure;

  constructor(failure: DiscoveryFailure, options?: { cause?: unknown }) {
    super("discovery", GrpcCode.FailedPrecondition, `failed to join discovery cluster (${TEXTS[failure]})`, options);
    this.name = "DiscoveryError";
    this.failure = failure;
  }
}
