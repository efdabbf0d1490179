import { EtcdError, GrpcCode } from "../../base/errors.ts";

/**
 * What the operator can do, where that depends on the member's settings.
 *
 * - `replace`: the member's data is unusable.
 * - `compare-members`: the member's records of the membership contradict each other.
 * - `rejoin`: the cluster has removed the member.
 */
export type Remedy = "replace" | "compare-members" | "rejoin";

/** etcd's data cannot be taken over, and nothing was changed. The message is only the reason. */
export class TakeoverRefusedError extends EtcdError {
  readonly remedy: Remedy | undefined;

  constructor(message: string, options: { cause?: unknown; remedy?: Remedy } = {}) {
    super("takeover-refused", GrpcCode.FailedPrecondition, message, options);
    this.name = "TakeoverRefusedError";
    this.remedy = options.remedy;
  }
}
