/** The output of `check-migration --data-dir`. */

import { type DryRun, megabytes } from "../../add-ons/offline/tools/dry-run.ts";
import { hexId } from "../../base/ids.ts";

const FLAGS_ACCEPTED = "accepted; certificates and ports were not opened";
const FLAGS_NOT_CHECKED = "not checked; append -- and etcd's flags to check them";

export function dryRunLines(dataDir: string, result: DryRun | string | undefined, areFlagsChecked: boolean): string {
  if (typeof result === "string") return `${dataDir} cannot be taken over: ${result}.\n`;
  const flags = `flags:      ${areFlagsChecked ? FLAGS_ACCEPTED : FLAGS_NOT_CHECKED}`;
  if (result === undefined)
    return `${dataDir} holds only an empty database, so holdfast starts as a new member. Nothing was changed.\n${flags}\n`;
  const { memberId, clusterId, members, clusterVersion, revision, rows, rowBytes, space, estimatedMs } = result;
  const listed = members.map(({ id, name, isLearner }) => `${name === "" ? hexId(id) : name}${isLearner ? " (learner)" : ""}`);
  const lines = [
    `${dataDir} can be taken over. Nothing was changed.`,
    `member:     ${hexId(memberId)} of cluster ${hexId(clusterId)}, version ${clusterVersion === "" ? "not decided" : clusterVersion}`,
    `members:    ${listed.join(", ")}`,
    `data:       ${megabytes(rowBytes)} in ${rows} stored changes, up to revision ${revision}`,
    ...space.map(({ directory, neededBytes, freeBytes }) => {
      const free = freeBytes === undefined ? "" : `, ${megabytes(freeBytes)} free`;
      return `disk space: ${megabytes(neededBytes)} needed in ${directory}${free}`;
    }),
    `time:       about ${Math.ceil(estimatedMs / 1000)} s until the member serves, estimated from the speed of this check`,
    flags,
  ];
  return lines.map((line) => `${line}\n`).join("");
}
