/**
 * Builds the report of a recovery's source and possible data loss, which the new cluster stores.
 */
import type { LastRecovery } from "../../../api/diagnostics.contract.ts";
import { backupOrigin } from "../../continuous-backup/restore/newest.ts";
import { listedSurvivors } from "../protocol/recovery-step.ts";
import type { RecoveryContext } from "../replica/context.ts";
import type { Situation, Source } from "./claim.ts";

export function reportOf({ deps, config, local, policy }: RecoveryContext, situation: Situation, source: Source): LastRecovery {
  const { view, survey, backup } = situation;
  const record = view?.record;
  // A claim has the revision at which its cluster would have begun.
  const heard = record?.generation.cluster.includes("-") === true ? record.revision : 0;
  const reached = Math.max(heard, ...survey.replicas.map(({ data }) => data?.revision ?? 0));
  const facts = { timeMs: deps.clock.wallMs(), reached };
  if (source.chosen !== undefined) return { ...facts, ...source.chosen, revision: source.revision, loss: "chosen" };
  const loss = record !== undefined && listedSurvivors(record, survey).length > 0 ? "bounded" : "unknown";
  const isSaved = record?.stop === "saved" && backup?.point !== undefined && backup.point.revision >= reached;
  // Any other store can run again without its bucket.
  const hasStayedDown = record?.failover === true || (record?.ephemeral ?? policy.ephemeral);
  const known = { ...facts, loss: isSaved && hasStayedDown ? "none" : loss } as const;
  if (source.kind === "own-data") {
    // Its revision is known once its whole log is applied.
    const { generation, data } = local.status();
    const log = data && { term: data.term, committedRevision: data.revision };
    return { ...known, source: "survivor", origin: `the data of ${config.name}`, cluster: generation?.cluster, log };
  }
  const point = backup?.point;
  if (point === undefined) return { ...known, source: "backup", origin: "an empty backup" };
  return { ...known, ...backupOrigin(point), index: point.index, cluster: point.cluster };
}
