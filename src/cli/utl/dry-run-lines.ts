/** The output of `check-migration --data-dir`. */

import { type DryRun, megabytes } from "../../backup/tools/dry-run.ts";
import { hexId } from "../../base/ids.ts";

export function dryRunLines(dataDir: string, result: DryRun | string): string {
  if (typeof result === "string") return `${dataDir} cannot be taken over: ${result}.\n`;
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
  ];
  return lines.map((line) => `${line}\n`).join("");
}
