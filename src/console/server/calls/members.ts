/** The `members` call: the same diagnosis as `holdfastctl doctor` prints. */

import type { PrefixSpace } from "../../../api/diagnostics.contract.ts";
import { diagnose, hasAmpleSpace, isFull } from "../../../observability/doctor/index.ts";
import type { MembersResponse } from "../../ui/contract.ts";
import type { ConsoleHandler } from "./console-core.ts";
import { Fields } from "./request.ts";

/** A write that would not even fit the empty prefix does not show that the prefix is full. */
function lacksSpace(limit: PrefixSpace): boolean {
  const { rejected, ...usage } = limit;
  const isOversized =
    rejected !== undefined && (rejected.bytes > (limit.limitBytes ?? Infinity) || rejected.keys > (limit.limitKeys ?? Infinity));
  return isFull(isOversized ? usage : limit);
}

export const members: ConsoleHandler = async ({ member }, request, context): Promise<MembersResponse> => {
  new Fields(request).end();
  const report = await member.report(context);
  const diagnosis = diagnose(report);
  const fullLimits = report.limits?.filter(lacksSpace).flatMap(({ key }) => key ?? []) ?? [];
  return { revision: String(member.state.store.revision), ...diagnosis, fullLimits, hasAmpleSpace: hasAmpleSpace(diagnosis.members) };
};
