/** Reports how far a takeover has come, so that a long one is not mistaken for a hung process. */
import type { Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";

const STEPS = ["reading etcd's log", "checking etcd's database", "writing the store", "verifying the store"] as const;

/** Called whenever work was done. `share` is the finished part of the step, from 0 to 1. */
export type OnProgress = (step: (typeof STEPS)[number], share: number) => void;

export interface ProgressOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Gets one line of text for each new step, and once a second while a step advances. */
  readonly onStatus?: ((status: string) => void) | undefined;
}

const STATUS_MS = 1000;
const LOG_MS = 5000;

export function reportProgress({ clock, logger, onStatus }: ProgressOptions): OnProgress {
  let lastStep: string | undefined;
  let statusMs = clock.monotonicMs();
  let loggedMs = statusMs;
  return (step, share) => {
    const nowMs = clock.monotonicMs();
    if (step === lastStep && nowMs - statusMs < STATUS_MS) return;
    lastStep = step;
    statusMs = nowMs;
    const progress = `step ${STEPS.indexOf(step) + 1} of ${STEPS.length}, ${step}: ${Math.floor(100 * Math.min(1, share))}%`;
    onStatus?.(`taking over the data of etcd, ${progress}`);
    if (nowMs - loggedMs < LOG_MS) return;
    loggedMs = nowMs;
    logger.info({ progress }, "taking over the data of etcd");
  };
}
