/** Reads from a member's store and history identity how that store came to be. */
import { utf8Text } from "../../../base/bytes/bytes.ts";
import { openRow } from "../../../server/state/checked-row.ts";
import { GENERATION_KEY } from "../../../server/state/meta-rows.ts";
import { clusterDigest } from "../../continuous-backup/format/names.ts";
import type { RestoredFrom } from "../../continuous-backup/format/restored-from.ts";
import type { UploaderParts } from "../../continuous-backup/upload/context.ts";
import { digestBeforeIdentity, historyIdentityDigest } from "../../continuous-backup/upload/evidence.ts";
import { restoredFromOf } from "../../continuous-backup/upload/origin.ts";
import type { Generation } from "../protocol/generation.ts";

export interface Provenance {
  /** As in the cluster record. Each copy of a data directory has the same one. */
  readonly name: string;
  /** The part of it that is in the names of its timelines. */
  readonly history: string;
  /** The name under which it was accepted while it had no history identity, as among etcd members. */
  readonly formerName: string | undefined;
  /** The clusters that recoveries have replaced with it. */
  readonly replaces: readonly string[];
  /** Defined if `backup restore --replace` has made it. */
  readonly replacement: RestoredFrom | undefined;
}

export function storeNameOf(member: UploaderParts): string {
  return `${clusterDigest(member.clusterId)}-${historyIdentityDigest(member)}`;
}

export function nameBeforeIdentity(member: UploaderParts): string {
  return `${clusterDigest(member.clusterId)}-${digestBeforeIdentity(member)}`;
}

/** `acceptedAs` is the name under which the member has last served at this URL. */
export async function provenanceOf(member: UploaderParts, acceptedAs: string | undefined): Promise<Provenance> {
  const [restored, row] = await Promise.all([restoredFromOf(member), member.state.backend.get(GENERATION_KEY)]);
  const generation: Generation | undefined = row && JSON.parse(utf8Text(openRow(GENERATION_KEY, row, "generation")));
  // The rows outlive `--force-new-cluster`, whose history begins at index 0 and has no proof.
  const isForced = member.consensus.guard.historyIdentity?.first?.index === 0;
  return {
    name: storeNameOf(member),
    history: historyIdentityDigest(member),
    formerName: acceptedAs === nameBeforeIdentity(member) ? acceptedAs : undefined,
    replaces: isForced ? [] : (generation?.replaces ?? []),
    replacement: !isForced && restored?.mustReplace === true ? restored : undefined,
  };
}
