/** The `members` call: the same diagnosis as `holdfastctl doctor` prints. */

import { diagnose, hasAmpleSpace, isFull } from "../../../observability/doctor/index.ts";
import type { MembersResponse } from "../../ui/contract.ts";
import type { ConsoleHandler } from "./console-core.ts";
import { Fields } from "./request.ts";

export const members: ConsoleHandler = async ({ member }, request, context): Promise<MembersResponse> => {
  new Fields(request).end();
  const report = await member.report(context);
  const diagnosis = diagnose(report);
  const fullLimits = report.limits?.filter(isFull).flatMap(({ key }) => key ?? []) ?? [];
  return { revision: String(member.state.store.revision), ...diagnosis, fullLimits, hasAmpleSpace: hasAmpleSpace(diagnosis.members) };
};
