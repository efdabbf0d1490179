import { EtcdError, GrpcCode } from "../../../base/errors.ts";

/** The kinds of rejection whose advice depends on the member's cluster and settings (advice.ts). */
export type Remedy = "log-unusable" | "database-unusable" | "members-disagree" | "removed";

/**
 * etcd's data cannot be taken over, and nothing was changed. Without a remedy the message says what
 * to do.
 */
export class TakeoverRefusedError extends EtcdError {
  readonly remedy: Remedy | undefined;
  /** How many members etcd's database lists, if it could be read. */
  memberCount: number | undefined;

  constructor(message: string, options: { cause?: unknown; remedy?: Remedy } = {}) {
    super("takeover-refused", GrpcCode.FailedPrecondition, message, options);
    this.name = "TakeoverRefusedError";
    this.remedy = options.remedy;
  }
}
