/** The health checks that `holdfastctl doctor` and the console share. They do no I/O. */

export { isFull } from "./checks/limits.ts";
export { HIGH_SHARE, hasAmpleSpace } from "./checks/storage.ts";
export { costliestClients } from "./costliest-clients.ts";
export { diagnose } from "./diagnose.ts";
export { p99Of, SLOW_FSYNC_SECONDS } from "./fsync.ts";
export { isOldRelease, OLD_RELEASE_ADVICE } from "./old-release.ts";
export { adviceForOutage } from "./outages.ts";
export { memberStatusOf, restricted } from "./reports.ts";
export { secondCluster, splitBrain } from "./split.ts";
export { finding, hexOf, nameOf } from "./subject.ts";
