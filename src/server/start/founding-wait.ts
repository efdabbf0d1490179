/** Holds back a member with `--initial-cluster` and a backup until it may start empty. */

import { pause } from "../../base/async/waiting.ts";
import { beginRestore, discardRestore } from "../directory/transitions.ts";
import type { FoundingGate } from "../member/add-ons.contract.ts";
import type { Responses } from "./inquiry.ts";
import type { BootstrapOptions } from "./options.ts";
import { runningCluster } from "./running-members.ts";

const POLL_MS = 1000;

/** Also ends when the other founders, at `urls`, have formed the cluster. */
export async function untilMayFound(options: BootstrapOptions, gate: FoundingGate, urls: readonly string[]): Promise<Responses> {
  const { config, deps, waiting } = options;
  const report = (reason: string | undefined): void => waiting.report(reason, "waiting before founding a cluster");
  // The marker lets the printed restore command write to this directory once the member has stopped.
  if (!config.inMemory) await beginRestore(options, "member");
  for (;;) {
    const obstacle = await gate.obstacle(config, deps);
    const remote = await runningCluster(options, urls);
    if (obstacle === undefined || remote !== undefined) {
      report(undefined);
      if (!config.inMemory) await discardRestore(options);
      return remote === undefined ? { mayFound: true } : { runningCluster: remote };
    }
    report(obstacle);
    await pause(deps.clock, POLL_MS, gate.signal);
  }
}
