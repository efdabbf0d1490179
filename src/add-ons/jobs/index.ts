/** What a member knows of work queues and schedules: it limits new jobs, and counts them. */
import type { AddOns } from "../../server/index.ts";
import type { ServiceCore } from "../../server/services/core.ts";
import { JobAdmission } from "./admission.ts";
import { JobCensus } from "./census.ts";

export { countsOf, type JobCensus, type JobFolder } from "./census.ts";

export const jobAdmission: Pick<AddOns, "createAdmission"> = { createAdmission: (space) => new JobAdmission(space) };

const COUNT_MS = 1000;

const censuses = new WeakMap<ServiceCore, JobCensus>();

/** A member has only one, because it scans all keys. */
export function censusOf(core: ServiceCore): JobCensus {
  return censuses.getOrInsertComputed(core, () => new JobCensus(core));
}

/** Whether a queue or a schedule has a worker, and an active job or call of `onGiveUp`. */
export async function hasActiveJobs(core: ServiceCore): Promise<boolean> {
  return (await censusOf(core).read(COUNT_MS)).some(({ active, notices, workers }) => active + notices > 0 && workers > 0);
}
