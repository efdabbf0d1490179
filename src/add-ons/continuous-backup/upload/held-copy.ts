/**
 * Holds a consistent copy of the state during an upload. While it is open, compactions cannot
 * remove rows. A slow bucket must not fill the store that way, so the copy is aborted when a
 * compaction has waited too long.
 */
import type { Timer } from "../../../base/clock.ts";
import { StateCopy } from "../../../server/snapshots/state-copy.ts";
import { quotaBytes, shareOf } from "../../../server/space/pressure.ts";
import { BucketError } from "../errors.ts";
import type { UploaderParts } from "./context.ts";

const CHECK_MS = 1000;
const WAIT_MS_MAX = 15 * 60_000;
/** Above this share of the quota or the memory, a compaction does not wait. */
const SHARE_MAX = 0.9;

export interface HeldCopy {
  readonly copy: StateCopy;
  /** Idempotent. */
  release(): void;
}

function isNearlyFull({ state, config, background }: UploaderParts): boolean {
  const { memory } = background.space.pressure;
  if (memory !== undefined && memory.level !== "ok" && shareOf(memory) > SHARE_MAX) return true;
  return state.sizeInUse > SHARE_MAX * quotaBytes(config.quotaBackendBytes);
}

export async function holdCopy(member: UploaderParts): Promise<HeldCopy> {
  const { clock } = member.deps;
  const copy = await StateCopy.take(member.state);
  copy.countIn(member.pool);
  let waitedMs = 0;
  const check = (): void => {
    waitedMs = copy.holdsUp ? waitedMs + CHECK_MS : 0;
    if (waitedMs === 0 || (waitedMs < WAIT_MS_MAX && !isNearlyFull(member))) timer = clock.timer(CHECK_MS, check);
    else copy.close(new BucketError(`aborted an upload that had delayed a compaction for ${waitedMs / 1000} s`));
  };
  let timer: Timer = clock.timer(CHECK_MS, check);
  return {
    copy,
    release() {
      timer.cancel();
      copy.close();
    },
  };
}
