/** The call `Usage`: the space that a prefix takes, within the keys that the caller may read. */
import * as api from "../../api/index.ts";
import { abortError } from "../../api/rpc-errors.ts";
import { signalOf } from "../../base/async/abort-listeners.ts";
import { pause } from "../../base/async/waiting.ts";
import { bytesOfKey, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../base/bytes/range-end.ts";
import type { Usage } from "../../mvcc/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { Limit } from "../space/limit.ts";
import type { ServiceCore } from "./core.ts";

type UsageCore = Pick<
  ServiceCore,
  "access" | "requireServing" | "clock" | "linearizable" | "reading" | "scheduler" | "serializable" | "space"
>;

const LIMIT = { usual: 20, most: 1000 } as const;
const SETTLING = { pollMs: 10, mostMs: 3000 } as const;

/** @throws permission-denied if the caller may read no key with the prefix */
export async function measureUsage(core: UsageCore, request: api.UsageRequest, context: CallContext): Promise<api.UsageResponse> {
  const { access } = core;
  core.requireServing(context, { learnerMay: request.serializable });
  await (request.serializable ? core.serializable() : core.linearizable(signalOf(context)));
  const caller = await access.identify(context);
  const permissions = access.userPermissions(caller);
  const mayReadAll = (prefix: KeyString): boolean => permissions.readDenial(prefix, endOfPrefix(prefix)) === undefined;
  const prefix = keyStringOf(request.prefix);
  const readable = permissions.readableParts(prefix, endOfPrefix(prefix));
  if (request.limitsOnly) await untilSettled(core, context);
  const query = {
    prefix,
    ranges: request.limitsOnly ? [] : readable,
    limit: request.limit > 0 ? Math.min(request.limit, LIMIT.most) : LIMIT.usual,
  };
  const { revision, report } = await core.reading(signalOf(context), async ({ store }) => ({
    revision: store.revision,
    report: await store.usage(query, core.scheduler.slicer(context)),
  }));
  access.confirm(caller);
  const limits = core.space.limits.all.filter(
    ({ meter }) => (meter.prefix.startsWith(prefix) || prefix.startsWith(meter.prefix)) && mayReadAll(meter.prefix),
  );
  const byPrefix = new Map(limits.map((limit) => [limit.meter.prefix, limit]));
  const limited = (usage: Usage): api.Usage => messageOf(usage, byPrefix.get(usage.key));
  return {
    revision,
    total: limited(report.total),
    folders: report.folders.map(limited),
    folderCount: report.folderCount,
    loose: messageOf(report.loose),
    keys: report.keys.map((usage) => messageOf(usage)),
    limits: limits.map(({ meter: { prefix: key, keys, bytes, currentBytes } }) =>
      limited({ key, keys, currentBytes: Math.max(0, currentBytes), historyBytes: bytes - currentBytes }),
    ),
    partial: !mayReadAll(prefix),
  };
}

/** The meters lag after a new limit or a compaction. Frequent compactions may keep them busy. */
async function untilSettled({ clock, space }: UsageCore, { signal }: CallContext): Promise<void> {
  for (let waitedMs = 0; !space.limits.isSettled && waitedMs < SETTLING.mostMs; waitedMs += SETTLING.pollMs)
    await pause(clock, SETTLING.pollMs, signal, abortError);
}

function messageOf(usage: Usage, limit?: Limit): api.Usage {
  const [setting, ceiling] = [limit?.stored.setting, limit?.isMeasured === true ? limit.decided.ceiling : undefined];
  return api.Usage.create({
    ...usage,
    key: bytesOfKey(usage.key),
    limitBytes: setting?.bytes ?? 0,
    limitKeys: setting?.keys ?? 0,
    ceilingBytes: ceiling?.bytes ?? 0,
    ceilingKeys: ceiling?.keys ?? 0,
    separate: limit?.stored.isSeparate ?? false,
  });
}
