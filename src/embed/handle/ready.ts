import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";

export interface ReadyOptions {
  readonly ready: Promise<void>;
  /** Describes what the member waits for. Undefined if that is unknown or it is ready. */
  notReadyReason(): string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How often the reason is checked. */
const CHECK_MS = 1000;
/** An unchanged reason is logged again after this many checks. */
const REPEAT_AFTER = 30;

/**
 * Wraps `ready`. After a second it logs why the member is not ready, and again whenever the reason
 * changes. After `timeoutMs` it rejects with the reason. 0 means no timeout.
 */
export function readyWithin(timeoutMs: number, { ready, notReadyReason, clock, logger }: ReadyOptions): Promise<void> {
  let logged: string | undefined;
  let checks = 0;
  const check = (): void => {
    const now = notReadyReason();
    checks += 1;
    if (now !== undefined && (now !== logged || checks >= REPEAT_AFTER)) {
      logger.warn({ "waiting-for": now }, "not ready to serve yet");
      logged = now;
      checks = 0;
    }
    timer = clock.timer(CHECK_MS, check);
  };
  let timer = clock.timer(CHECK_MS, check);
  const within = new Promise<void>((resolve, reject) => {
    const onDeadline = (): void => {
      const why = notReadyReason();
      reject(
        new EtcdError("not-ready", GrpcCode.DeadlineExceeded, `not ready after ${timeoutMs} ms${why === undefined ? "" : `: ${why}`}`),
      );
    };
    const deadline: Timer | undefined = timeoutMs > 0 ? clock.timer(timeoutMs, onDeadline) : undefined;
    const end = (settle: () => void): void => {
      timer.cancel();
      deadline?.cancel();
      settle();
    };
    ready.then(
      () => end(resolve),
      (error: unknown) => end(() => reject(error)),
    );
  });
  // Avoid an unhandled rejection if no caller awaits it.
  within.catch(() => undefined);
  return within;
}
