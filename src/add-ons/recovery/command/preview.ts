/** Describes a plan to the operator who must confirm it. */
import type { Point } from "../../continuous-backup/format/names.ts";
import { pointText } from "../../continuous-backup/restore/plan.ts";
import { serviceText } from "../protocol/record.ts";
import { survivorsOf } from "../protocol/recovery-step.ts";
import type { ReplicaStatus } from "../protocol/status.ts";
import type { RecoveryContext } from "../replica/context.ts";
import type { RecoveryWish } from "./mailbox.ts";
import type { Plan } from "./plan.ts";

/** The same for two plans exactly if they start from the same state. */
export function sourceText({ from }: Plan): string {
  if (from.kind === "survivor") return `the data of ${from.survivor.name}, up to log index ${from.survivor.data.index}`;
  if (from.kind === "file") return `the snapshot file, at revision ${from.revision}`;
  const { timeline, target } = from.download;
  const point =
    target.timeMs === undefined ? `revision ${target.revision ?? timeline?.newest.revision}` : new Date(target.timeMs).toISOString();
  return `the backup at ${point}, in timeline ${timeline?.name}`;
}

export function previewOf(context: RecoveryContext, plan: Plan, wish: RecoveryWish): string[] {
  const { survey, current, backup, view } = plan;
  const survivors: readonly ReplicaStatus[] = current === undefined ? [] : survivorsOf(current, survey);
  const describe = (replica: ReplicaStatus): string => {
    const { name, data, generation } = replica;
    if (data === undefined) return `${name}: no data`;
    const cluster = survivors.includes(replica) ? `generation ${generation?.number}` : "an unrelated cluster, which will not follow";
    return `${name}: revision ${data.revision}, log index ${data.index}, of ${cluster}`;
  };
  const found = [
    ...survey.replicas.map(describe).sort(),
    ...survey.silent.map((url) => `${url}: no response`),
    `backup: ${backup === undefined ? "not used" : timelinesEnd(plan)}`,
    ...(view?.record === undefined ? [] : [`last heartbeat: ${pointText(view.record)}, of ${serviceText(view.record)}`]),
  ];
  const isFenced = context.policy.failover && view?.record?.failover === true;
  const needsRoot = context.config.hasOpenPeerPort === true && context.local.member?.state.auth.enabled === true;
  const until = view === undefined ? "the new one" : "the bucket or the new one";
  return [
    "Found:",
    ...found.map((line) => `  ${line}`),
    `Generation ${(current?.number ?? 0) + 1} will start from ${sourceText(plan)}.`,
    lossText(plan, wish),
    ...(isFenced ? [] : [`If unreachable replicas still have a quorum, that cluster serves until it reaches ${until}.`]),
    ...(view === undefined ? ["A missing replica on which you have run this command before must not start again."] : []),
    ...(needsRoot ? ["Without a cluster secret, the other replicas can join only with root's credentials in their settings."] : []),
    "The history will be compacted. Each replica keeps its present data in member/kept-N.",
  ];
}

function timelinesEnd({ backup }: Plan): string {
  if (backup?.point !== undefined) return `${pointText(backup.point)}, log index ${backup.point.index}`;
  return (backup?.candidates.length ?? 0) > 1 ? "several timelines" : "nothing to restore";
}

/** A time past the end of the current timeline restores that end, also if uploads are failing. */
function endBeforeTarget({ from, backup }: Plan): Point | undefined {
  if (from.kind !== "backup") return undefined;
  const { timeline, target } = from.download;
  const isPastEnd = timeline !== undefined && target.timeMs !== undefined && target.timeMs > timeline.newest.timeMs;
  return isPastEnd && backup?.candidates.includes(timeline) === true ? timeline.newest : undefined;
}

function lossText(plan: Plan, wish: RecoveryWish): string {
  const { from, view, survey, backup } = plan;
  const revisions = [view?.record, backup?.point, ...survey.replicas.map(({ data }) => data)].map((one) => one?.revision ?? 0);
  const known = Math.max(...revisions);
  const upTo = known > 0 ? `, up to at least revision ${known}` : "";
  const end = endBeforeTarget(plan);
  if (end !== undefined && known > end.revision)
    return `The backup ends before that time, and lacks writes.\nWill be lost: all writes after ${pointText(end)}${upTo}.`;
  if (wish.from.kind !== "newest") return `Will be lost: all later writes${upTo}.`;
  const revision = from.kind === "survivor" ? from.survivor.data.revision : (backup?.point?.revision ?? 0);
  const reached = known > revision ? ` The cluster had reached at least revision ${known}.` : "";
  return `May be lost: writes after revision ${revision} that only the missing replicas have.${reached}`;
}
