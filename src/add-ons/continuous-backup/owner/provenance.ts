/** Reads from a member's store and history identity how that store came to be. */
import { utf8Text } from "../../../base/bytes/bytes.ts";
import { EMPTY_ORIGIN } from "../../../server/history-identity/history-identity.ts";
import { openRow } from "../../../server/state/checked-row.ts";
import { GENERATION_KEY, RESTORED_FROM_KEY } from "../../../server/state/meta-rows.ts";
import type { Claim } from "../format/claim.ts";
import { clusterDigest } from "../format/names.ts";
import { parseRestoredFrom, type RestoredFrom } from "../format/restored-from.ts";
import type { UploadContext, UploaderParts } from "../upload/context.ts";
import { historyIdentityDigest } from "../upload/evidence.ts";

export interface Provenance extends Omit<Claim, "former"> {
  /** The timeline that it was restored from. */
  readonly restoredFrom: string | undefined;
  /** The clusters that recoveries have replaced with it, named as in the cluster record. */
  readonly replaces: readonly string[];
  /** An operator has restored it from a backup or a snapshot file, or has just forced it. */
  readonly isManual: boolean;
  readonly mustReplace: boolean;
  /** It may have had another history identity: it was forced, or comes from etcd. */
  readonly isRenamed: boolean;
  /** It has `--backup-restore off` or runs in memory, so it serves beside any backup. */
  readonly isTolerant: boolean;
}

export async function provenanceOf({ member, config }: Pick<UploadContext, "member" | "config">): Promise<Provenance> {
  const { state, clusterId, consensus } = member;
  const [restored, generation] = await Promise.all([restoredFromOf(member), rowText(member, GENERATION_KEY, "generation")]);
  const identity = consensus.guard.historyIdentity;
  const isRenamed = identity === undefined || identity.first?.index === 0;
  const isAutomatic = restored === undefined ? (state.lastRecovery?.source ?? "snapshot") !== "snapshot" : restored.endedAt === undefined;
  // The rows outlive their restore, so they say nothing about a renamed store.
  const isRestored = !isRenamed && (identity.origin !== EMPTY_ORIGIN || restored !== undefined || generation !== undefined);
  const replaces: readonly string[] = isRestored && generation !== undefined ? JSON.parse(generation).replaces : [];
  return {
    history: historyIdentityDigest(member),
    cluster: clusterDigest(clusterId),
    revision: state.store.revision,
    restoredFrom: isRestored ? restored?.timeline : undefined,
    replaces,
    isManual: member.config.forceNewCluster || (isRestored && !isAutomatic && replaces.length === 0),
    mustReplace: restored?.mustReplace === true,
    isRenamed,
    isTolerant: config.restore === "off",
  };
}

export async function restoredFromOf(member: UploaderParts): Promise<RestoredFrom | undefined> {
  const text = await rowText(member, RESTORED_FROM_KEY, "restored timeline");
  return text === undefined ? undefined : parseRestoredFrom(text);
}

async function rowText({ state }: UploaderParts, key: Uint8Array, what: string): Promise<string | undefined> {
  const row = await state.backend.get(key);
  return row && utf8Text(openRow(key, row, what));
}
