/** Starts a member without data as a standby: the leader's autopilot adds it as a learner. */
import { StandbyClient } from "../autopilot/standby-request.ts";
import { ServerStorage } from "../consensus/raft-storage.ts";
import type { BootstrapOptions, MemberData } from "./booted.ts";
import { BootstrapError } from "./bootstrap-error.ts";
import { bootedToHeal } from "./damaged-start.ts";
import { memberDirectory } from "./directories.ts";
import { type HealMarker, writeHealMarker } from "./heal-marker.ts";
import { type Identity, identityFromJson } from "./identity-file.ts";
import { createWal, openFresh } from "./open-data.ts";

/**
 * The id may have been given to an earlier process that lost its disk, so the member starts in
 * quarantine.
 */
export async function startAsStandby(options: BootstrapOptions): Promise<MemberData> {
  const { config, deps } = options;
  // This rejects a store without a log, before the cluster is changed.
  const { backend, state } = await openFresh(options);
  try {
    const identity = await untilAdmitted(options);
    const marker: HealMarker = { identity, reason: "this member is a new standby and has no data yet", attempt: 0, phase: "healing" };
    if (!config.inMemory) await writeHealMarker(deps.disk, memberDirectory(config), marker);
    const wal = await createWal(options, identity);
    return await bootedToHeal(options, { wal, storage: new ServerStorage(), backend, state }, marker);
  } catch (error) {
    await state.close();
    throw error;
  }
}

/** Waits without a time limit and logs the reason. Rejects when the member is closed. */
async function untilAdmitted({ config, deps, postStandby: post }: BootstrapOptions): Promise<Identity> {
  if (post === undefined) throw new BootstrapError("a standby joins over the peer URLs, so it cannot use a custom transport");
  const client = new StandbyClient({ ...deps, config, post });
  for (;;) {
    const response = await client.request([]);
    if (response === undefined) client.logWaiting("no member of --initial-cluster has responded");
    else if (response === "unsupported") client.logWaiting("the members of --initial-cluster do not run with --autopilot");
    else if (response.outcome === "wait") client.logWaiting(response.reason);
    else if (response.outcome === "admitted") return identityFromJson(response.identity);
    else throw new BootstrapError(`cannot join as a standby: ${response.reason}`);
    await new Promise<void>((resolve) => deps.clock.timer(Math.min(config.electionMs, 1000), resolve));
  }
}
