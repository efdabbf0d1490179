/**
 * Starts a member that the leader has admitted. It begins in quarantine and gets a snapshot, like
 * any member without data (docs/internals/adr/0004-healing.md). The healing marker holds its new
 * id, so a crash at any point resumes the same way.
 */
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { BootstrapOptions } from "../start/booted.ts";
import { dataPathsOf } from "../start/directories.ts";
import { nextAttempt } from "../start/heal.ts";
import { type AsideKind, type HealMarker, writeHealMarker } from "../start/heal-marker.ts";
import type { Identity } from "../start/identity-file.ts";

/** The reason in the healing marker of a member that has lost nothing. */
export const NEW_MEMBER = "this member has just joined and is copying the data from the leader";

/** What clients get until the restart. They may retry at another member. */
export class RejoiningError extends EtcdError {
  constructor(options?: { cause?: unknown }) {
    super("rejoining", GrpcCode.Unavailable, "holdfast: autopilot replaced this member; it is restarting as a standby", options);
    this.name = "RejoiningError";
  }
}

/** Durable when it resolves. With `aside`, the next start first moves the present data there. */
export async function markAdmitted(
  { config, deps: { disk } }: Pick<BootstrapOptions, "config" | "deps">,
  identity: Identity,
  aside?: AsideKind,
): Promise<HealMarker> {
  const paths = dataPathsOf(config);
  const marker: HealMarker =
    aside === undefined
      ? { identity, reason: NEW_MEMBER, attempt: 0, phase: "healing" }
      : { identity, reason: NEW_MEMBER, attempt: await nextAttempt(disk, paths, aside), phase: "set-aside", aside };
  if (!config.inMemory) await writeHealMarker(disk, paths.member, marker);
  return marker;
}
