/** The `members` call: the same diagnosis as `holdfastctl doctor` prints. */

import { diagnose } from "../../../observability/doctor/index.ts";
import type { MembersResponse } from "../../ui/contract.ts";
import type { ConsoleHandler } from "./console-core.ts";
import { Fields } from "./request.ts";

export const members: ConsoleHandler = async ({ member }, request, context): Promise<MembersResponse> => {
  new Fields(request).end();
  const diagnosis = diagnose(await member.report(context));
  return { revision: String(member.state.store.revision), ...diagnosis };
};
