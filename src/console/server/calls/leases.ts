/**
 * The `leases` call. It is paginated because there can be a million leases, or a million keys on
 * one lease.
 */
import { signalOf } from "../../../base/async/abort-listeners.ts";
import type { KeyString } from "../../../base/bytes/bytes.ts";
import type { LeaseId } from "../../../base/ids.ts";
import { listableLeases } from "../../../server/services/lease-permissions.ts";
import type { LeaseRow, LeasesResponse } from "../../ui/contract.ts";
import { CallBudget } from "./call-budget.ts";
import type { ConsoleHandler } from "./console-core.ts";
import { RemainingTtls } from "./remaining-ttls.ts";
import { encoded, Fields, nextPage, wrongRequest } from "./request.ts";

const KEY_BYTES = 256;

export const leases: ConsoleHandler = async (core, request, context): Promise<LeasesResponse> => {
  const fields = new Fields(request);
  const limit = fields.number("limit", { least: 1, most: 200, otherwise: 50 });
  const from = firstIdOf(fields.next()?.key);
  fields.end();
  const { member } = core;
  member.requireServing(context, { learnerMay: true });
  const caller = await member.access.requireUser(context);
  const { lessor, store } = member.state;
  const all = lessor.unorderedIds();
  const listable = await listableLeases(member, caller, all, member.state.slicer(signalOf(context)));
  // The extra ID is the start of the next page.
  const lowest = new LowestIds(limit + 1);
  let [rank, count] = [0, 0];
  await new CallBudget(core, signalOf(context)).each(listable, (id) => {
    count += 1;
    if (from !== undefined && id < from) rank += 1;
    else lowest.add(id);
  });
  const ids = lowest.take();
  const times = new RemainingTtls(core, context);
  const rows = await Promise.all(
    ids.slice(0, limit).map(async (id): Promise<LeaseRow[]> => {
      const left = await times.of(id);
      const grantedTtl = lessor.grantedTtl(id);
      if (grantedTtl === undefined) return [];
      const [key] = lessor.attachedKeys(id);
      // The key may have been attached after the permission check above.
      if (key !== undefined && !member.access.leasePermissions(caller).mayReadKey(key)) return [];
      const known = {
        ...(left === undefined ? {} : { left }),
        ...(key === undefined ? {} : { key: encoded(key.slice(0, KEY_BYTES) as KeyString) }),
      };
      return [{ id: String(id), grantedTtl, keys: lessor.keyCountOf(id), ...known }];
    }),
  );
  member.access.confirm(caller);
  const next = ids[limit];
  return {
    revision: String(store.revision),
    count,
    rank,
    leases: rows.flat(),
    restricted: listable !== all,
    ...(next === undefined ? {} : { next: nextPage(store.revision, String(next) as KeyString) }),
  };
};

function firstIdOf(text: string | undefined): bigint | undefined {
  if (text === undefined) return undefined;
  if (!/^-?\d{1,19}$/.test(text)) throw wrongRequest('"from" must be the "next" cursor of an earlier response');
  return BigInt(text);
}

/** Keeps the `most` smallest IDs of those added. */
class LowestIds {
  readonly #most: number;
  /** Ascending. */
  readonly #ids: LeaseId[] = [];

  constructor(most: number) {
    this.#most = most;
  }

  add(id: LeaseId): void {
    const ids = this.#ids;
    if (ids.length === this.#most && id > (ids.at(-1) as LeaseId)) return;
    const before = ids.findLastIndex((other) => other <= id);
    if (ids[before] === id) return;
    ids.splice(before + 1, 0, id);
    if (ids.length > this.#most) ids.pop();
  }

  take(): readonly LeaseId[] {
    return this.#ids;
  }
}
