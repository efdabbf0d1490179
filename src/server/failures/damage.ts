/** Recognizes the errors that report damaged data. */
import { EtcdError, GrpcCode } from "../../base/errors.ts";

const CAUSES_MAX = 10;

const DAMAGE: ReadonlySet<string> = new Set([
  "data-damaged",
  "wal-corrupt",
  "backend-corrupt",
  "backend-broken",
  "row-corrupt",
  "corrupt-lease-row",
  "corrupt-auth-row",
  "snapshot-swap",
]);

/** True for corrupt data, as opposed to I/O errors and configuration errors. */
export function isDamage(error: unknown): error is EtcdError {
  return EtcdError.is(error) && DAMAGE.has(error.reason);
}

/** What clients get until the restart. They may retry at another member. */
export class RestartingError extends EtcdError {
  constructor(options?: { cause?: unknown }) {
    super("restarting", GrpcCode.Unavailable, "holdfast: the data of this member is damaged; it is restarting to repair it", options);
    this.name = "RestartingError";
  }
}

/** The error itself, or the first of its causes, that reports damaged data. */
export function damageIn(error: unknown): EtcdError | undefined {
  let at = error;
  for (let i = 0; i < CAUSES_MAX && Error.isError(at); i++) {
    if (isDamage(at)) return at;
    at = at.cause;
  }
  return undefined;
}
