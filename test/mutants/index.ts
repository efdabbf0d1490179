/** All mutants. */

import { AUTOPILOT_MUTANTS } from "./autopilot.ts";
import { BUFFER_MUTANTS } from "./buffers.ts";
import { COLLECTION_MUTANTS } from "./collections.ts";
import { CONTINUOUS_BACKUP_MUTANTS } from "./continuous-backup.ts";
import { DEPLOY_MUTANTS } from "./deploy.ts";
import { ENCODED_RANGE_MUTANTS } from "./encoded-range.ts";
import { EXPLORER_MUTANTS } from "./explorer.ts";
import { FOUNDING_MUTANTS } from "./founding.ts";
import { GENERATIONS_MUTANTS } from "./generations.ts";
import { HISTORY_IDENTITY_MUTANTS } from "./history-identity.ts";
import { IN_SYNC_MUTANTS } from "./in-sync.ts";
import { JOB_MUTANTS } from "./jobs.ts";
import { LEASE_MUTANTS } from "./lease.ts";
import { LIMIT_MUTANTS } from "./limits.ts";
import { LOCK_MUTANTS } from "./locks.ts";
import { MEMORY_MUTANTS } from "./memory.ts";
import { MIGRATION_MUTANTS } from "./migration.ts";
import { MOUNT_MUTANTS } from "./mount.ts";
import { type Mutant, unasserted } from "./mutant.ts";
import { MVCC_MUTANTS } from "./mvcc.ts";
import { RAFT_MUTANTS } from "./raft.ts";
import { RANGE_RESPONSE_MUTANTS } from "./range-responses.ts";
import { RECIPE_MUTANTS } from "./recipes.ts";
import { SCHEDULER_MUTANTS } from "./scheduler.ts";
import { SEGMENT_MUTANTS } from "./segments.ts";
import { START_MUTANTS } from "./start.ts";
import { SURROUNDINGS_MUTANTS } from "./surroundings.ts";
import { WAL_MUTANTS } from "./wal.ts";
import { BACKLOG_MUTANTS, WATCH_MUTANTS } from "./watch.ts";

export interface MutantGroup {
  readonly mutants: readonly Mutant[];
  /** The file that defines them. */
  readonly file: string;
  /** The folders of the tests that must detect them. Default: only the simulator. */
  readonly tests?: string;
}

const GROUPS: readonly MutantGroup[] = [
  { mutants: RAFT_MUTANTS, file: "test/mutants/raft.ts", tests: "src/raft test/modules/raft" },
  { mutants: EXPLORER_MUTANTS, file: "test/mutants/explorer.ts", tests: "test/suites/explore/raft" },
  { mutants: GENERATIONS_MUTANTS, file: "test/mutants/generations.ts", tests: "test/suites/explore/raft" },
  { mutants: IN_SYNC_MUTANTS, file: "test/mutants/in-sync.ts", tests: "test/suites/explore/replicas" },
  { mutants: WAL_MUTANTS, file: "test/mutants/wal.ts", tests: "src/storage/wal test/chaos/sweep" },
  { mutants: MVCC_MUTANTS, file: "test/mutants/mvcc.ts", tests: "test/modules/mvcc test/chaos/sweep" },
  { mutants: ENCODED_RANGE_MUTANTS, file: "test/mutants/encoded-range.ts", tests: "test/modules/mvcc/encoded-range.test.ts" },
  { mutants: RANGE_RESPONSE_MUTANTS, file: "test/mutants/range-responses.ts", tests: "test/modules/server/range-mutants.test.ts" },
  { mutants: BUFFER_MUTANTS, file: "test/mutants/buffers.ts", tests: "test/modules/server/reused-buffers.test.ts" },
  { mutants: SEGMENT_MUTANTS, file: "test/mutants/segments.ts", tests: "src/storage/backend/segments test/modules/server/erasure.test.ts" },
  { mutants: LEASE_MUTANTS, file: "test/mutants/lease.ts", tests: "src/lease" },
  { mutants: [...WATCH_MUTANTS, ...BACKLOG_MUTANTS], file: "test/mutants/watch.ts", tests: "test/modules/watch" },
  { mutants: MEMORY_MUTANTS, file: "test/mutants/memory.ts", tests: "src/base/async src/server/space" },
  { mutants: SCHEDULER_MUTANTS, file: "test/mutants/scheduler.ts", tests: "src/base/scheduler src/transports" },
  { mutants: JOB_MUTANTS, file: "test/mutants/jobs.ts", tests: "test/suites/recipes src/client/jobs" },
  { mutants: RECIPE_MUTANTS, file: "test/mutants/recipes.ts", tests: "test/suites/recipes/healthy-bodies.test.ts" },
  { mutants: COLLECTION_MUTANTS, file: "test/mutants/collections.ts", tests: "test/suites/recipes/collections.test.ts" },
  { mutants: LIMIT_MUTANTS, file: "test/mutants/limits.ts", tests: "test/chaos/sim/limits.test.ts" },
  { mutants: MOUNT_MUTANTS, file: "test/mutants/mount.ts", tests: "test/modules/console/mount-mutants.test.ts" },
  { mutants: START_MUTANTS, file: "test/mutants/start.ts", tests: "test/chaos/sweep/starts src/add-ons/recovery src/server" },
  { mutants: HISTORY_IDENTITY_MUTANTS, file: "test/mutants/history-identity.ts" },
  { mutants: CONTINUOUS_BACKUP_MUTANTS, file: "test/mutants/continuous-backup.ts" },
  { mutants: AUTOPILOT_MUTANTS.map(unasserted), file: "test/mutants/autopilot.ts" },
  { mutants: FOUNDING_MUTANTS.map(unasserted), file: "test/mutants/founding.ts" },
  { mutants: DEPLOY_MUTANTS.map(unasserted), file: "test/mutants/deploy.ts" },
  { mutants: MIGRATION_MUTANTS, file: "test/mutants/migration.ts" },
  { mutants: LOCK_MUTANTS, file: "test/mutants/locks.ts" },
  { mutants: SURROUNDINGS_MUTANTS, file: "test/mutants/surroundings.ts" },
];

export const MUTANTS: readonly Mutant[] = GROUPS.flatMap(({ mutants }) => mutants);

export function mutantNamed(name: string): Mutant {
  const mutant = MUTANTS.find((one) => one.name === name);
  if (mutant === undefined) throw new Error(`no mutant is called ${name}; there are ${MUTANTS.map((one) => one.name).join(", ")}`);
  return mutant;
}

/** Undefined for one that is not among {@link MUTANTS}. */
export function groupOf(mutant: Mutant): MutantGroup | undefined {
  return GROUPS.find(({ mutants }) => mutants.includes(mutant));
}
