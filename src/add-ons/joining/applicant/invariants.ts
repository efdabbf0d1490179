/**
 * The invariants of applicant-step.ts, which a replica asserts before it stores or acts on a step.
 * They hold whatever the other processes have responded.
 */
import { assert } from "../../../base/assert.ts";
import { type ReplicaRecord, SOME_CLUSTER } from "../replica-record.ts";
import type { ApplicantStep, Round } from "./applicant-step.ts";

export function assertSafeApplicantStep(
  before: ReplicaRecord,
  { founders, responses }: Pick<Round, "founders" | "responses">,
  step: ApplicantStep,
): void {
  const { record: after, action, applyTo } = step;
  const { pledge } = before;
  const known = before.clusters.filter((id) => id !== SOME_CLUSTER);
  const stated = [...responses].flatMap(([url, response]) => ("founder" in response ? { ...response.founder, url } : []));
  const remembers = known.length > 0 ? after.clusters.join() === before.clusters.join() : after.clusters.length > 0;
  assert(before.clusters.length === 0 || remembers, "a replica forgets the cluster that it has seen", { known });
  assert(applyTo === undefined || after.clusters.includes(applyTo), "a replica applies to another cluster than it has seen", { applyTo });
  if (after.pledge !== pledge) {
    assert(after.pledge === undefined || after.clusters.length === 0, "a replica pledges although it has seen a cluster");
    const isReleased = stated.some((one) => one.id === pledge?.to && one.pledge?.attempt !== pledge.attempt);
    const isFree = pledge === undefined || pledge.to === before.id || after.clusters.length > 0 || isReleased;
    assert(isFree, "a replica ends a pledge whose receiver has not given up");
  }
  if (action.outcome !== "found") return;
  assert(after.clusters.length === 0, "a replica founds a cluster although it has seen one");
  assert(pledge?.to === before.id, "a replica founds a cluster without a recorded attempt");
  const unpledged = stated.filter((one) => founders.includes(one.url) && one.pledge?.attempt !== pledge.attempt).map(({ url }) => url);
  assert(unpledged.length === 0, "a replica founds a cluster without all pledges", { unpledged });
}
