/** Finds the prefix that fills a nearly full store, for the health checks. */

import type { MemberReport, PrefixSpace, StoreUsage } from "../../api/diagnostics.contract.ts";
import { addAbortListener } from "../../base/async/abort-listeners.ts";
import { base64Text, bytesOfKey, type KeyString, utf8Text } from "../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../base/bytes/range-end.ts";
import type { Logger } from "../../base/logger.ts";
import { CallDeadline } from "../../server/calls/call-deadline.ts";
import type { ServiceCore } from "../../server/services/core.ts";
import type { Limit } from "../../server/space/limit.ts";
import type { State } from "../../server/state/state.ts";

type Usage = Omit<PrefixSpace, "prefix" | "key"> & { readonly key: KeyString };
type UsageCore = Pick<ServiceCore, "clock" | "reading">;

const MEASURING_MS_MAX = 120_000;
/** The console polls. A slow result is reused for this multiple of the time that it took. */
const REUSE_FACTOR = 10;
const REUSED_FROM_MS = 500;
const DEPTH_MAX = 8;
/** A top-level folder with less of the store explains nothing. */
const TOP_SHARE_MIN = 0.1;

const bytesOf = ({ currentBytes, historyBytes }: Usage): number => currentBytes + historyBytes;

export class StoreUsageFinder {
  readonly #logger: Logger;
  #running: Promise<StoreUsage | undefined> | undefined;
  #last: { readonly usage: StoreUsage; readonly untilMs: number } | undefined;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Undefined if it takes longer than `deadline`. It then continues, for the next report. */
  find(core: UsageCore, deadline: CallDeadline): Promise<StoreUsage | undefined> {
    if (this.#last !== undefined && core.clock.monotonicMs() < this.#last.untilMs) return Promise.resolve(this.#last.usage);
    this.#running ??= this.#measure(core).finally(() => {
      this.#running = undefined;
    });
    const late = new Promise<undefined>((resolve) => addAbortListener(deadline, () => resolve(undefined)));
    return Promise.race([this.#running, late]);
  }

  async #measure(core: UsageCore): Promise<StoreUsage | undefined> {
    const { clock } = core;
    const startMs = clock.monotonicMs();
    const deadline = new CallDeadline(clock, MEASURING_MS_MAX, undefined);
    try {
      const usage = await core.reading(deadline, (state) => descend(state, deadline));
      const tookMs = clock.monotonicMs() - startMs;
      if (tookMs >= REUSED_FROM_MS) this.#last = { usage, untilMs: startMs + REUSE_FACTOR * tookMs };
      return usage;
    } catch (error) {
      this.#logger.debug({ error: String(error) }, "failed to find the largest prefix for a health report");
      return undefined;
    } finally {
      deadline.done();
    }
  }
}

/** Descends while one folder or key dominates. */
async function descend(state: State, deadline: CallDeadline): Promise<StoreUsage> {
  const { store } = state;
  const { revision, compactRevision } = store;
  const slicer = state.slicer(deadline);
  const measure = (prefix: KeyString) => store.usage({ prefix, ranges: [[prefix, endOfPrefix(prefix)]], limit: 1 }, slicer);
  let report = await measure("" as KeyString);
  const whole = report.total;
  let largest: StoreUsage["largest"];
  for (let depth = 0; depth < DEPTH_MAX; depth += 1) {
    const [[key], [folder], bytes] = [report.keys, report.folders, bytesOf(report.total)];
    if (key !== undefined && bytesOf(key) > bytes / 2) {
      largest = { ...spaceOf(key), isKey: true };
      break;
    }
    const shareMin = depth === 0 ? TOP_SHARE_MIN : 0.5;
    if (folder === undefined || bytesOf(folder) <= shareMin * bytes) break;
    largest = spaceOf(folder);
    report = await measure(folder.key);
  }
  return { revision, compactRevision, currentBytes: whole.currentBytes, historyBytes: whole.historyBytes, largest };
}

function spaceOf({ key, keys, currentBytes, historyBytes }: Usage): PrefixSpace {
  return { prefix: utf8Text(bytesOfKey(key)), keys, currentBytes, historyBytes };
}

/** Only the member that receives a write checks it, so the rejections come from all `members`. */
export function limitedSpaces(limits: readonly Limit[], members: readonly MemberReport[]): PrefixSpace[] {
  const finite = (max: number): number | undefined => (Number.isFinite(max) ? max : undefined);
  const writes = members.flatMap(({ vitals }) => vitals?.traffic?.rejected ?? []).sort((a, b) => a.bytes - b.bytes);
  const largest = new Map(writes.map(({ prefix, ...write }) => [prefix, write]));
  return limits.map(({ meter: { prefix, keys, bytes, currentBytes }, bytesMax, keysMax }) => {
    const space = spaceOf({ key: prefix, keys, currentBytes, historyBytes: bytes - currentBytes });
    const key = base64Text(bytesOfKey(prefix));
    return { ...space, key, limitBytes: finite(bytesMax), limitKeys: finite(keysMax), rejected: largest.get(key) };
  });
}
