/** What a member knows of work queues and schedules: it limits new jobs, and counts them. */
import type { AddOns, Server } from "../../server/index.ts";
import { JobAdmission } from "./admission.ts";
import { JobCensus } from "./census.ts";

export { countsOf, type JobCensus, type JobFolder } from "./census.ts";

export const jobAdmission: Pick<AddOns, "createAdmission"> = { createAdmission: (space) => new JobAdmission(space) };

const censuses = new WeakMap<Server, JobCensus>();

/** The metrics and the console share it, because it scans all keys. */
export function censusOf(server: Server): JobCensus {
  return censuses.getOrInsertComputed(server, () => new JobCensus(server.serviceCore));
}
