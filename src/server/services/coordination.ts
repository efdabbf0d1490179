import type { ElectionService, LockService } from "../calls/services.contract.ts";
import { createElectionService } from "./election.ts";
import { createLockService } from "./lock.ts";
import type { CoordinationDependencies } from "./ownership-keys.ts";

/** Lock and Election over the ordinary services. */
export function createCoordination(port: CoordinationDependencies): { readonly lock: LockService; readonly election: ElectionService } {
  return { lock: createLockService(port), election: createElectionService(port) };
}
