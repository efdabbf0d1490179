/** The errors with which a start ends. Each says what is wrong and what to do. */
import type { MemberRecord } from "../../api/member-change.ts";
import { InvariantError } from "../../base/assert.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import type { WalMetadata } from "../../storage/wal/index.ts";
import { advertises } from "../config/advertised-urls.ts";
import type { ServerConfig } from "../config/config.ts";
import { dataPathsOf } from "../config/directories.ts";
import type { Identity } from "../directory/identity-file.ts";
import { partialStoreText } from "../directory/mixed-data.ts";
import { otherHistoryText, RESTORED_BESIDE_RUNNING, replacementAdvice, salvageCommand } from "../failures/advice.ts";
import { BootstrapError, DataDamagedError } from "../failures/bootstrap-error.ts";
import type { LogGap } from "./restore-log.ts";
import { hasStarted, type RemoteMembers } from "./running-members.ts";

export function interruptedRestore({ dataDirectory }: ServerConfig): Error {
  return new BootstrapError(`the store in ${dataDirectory} is incomplete, because its restore was interrupted. Restore it again`);
}

export function partialStore({ dataDirectory }: ServerConfig): Error {
  return new BootstrapError(partialStoreText(dataDirectory));
}

export function storeWithoutLog(config: ServerConfig): Error {
  return new BootstrapError(
    `the data directory holds a store but no log: write-ahead log is missing in ${config.walDirectory}. If it is elsewhere, set --wal-dir; ` +
      `if it is lost, make a backup of the store and restore that: ${salvage(config)}`,
  );
}

export function notOpened(data: { readonly kind: string; readonly error?: Error }): Error {
  return data.error ?? new InvariantError("the start needs data that the inspection has not opened");
}

export function otherFlags(): Error {
  return new BootstrapError("the data directory was created with a different initial cluster or token; remove it and start again");
}

export function otherHistory(finding: string, memberId: MemberId): Error {
  return new BootstrapError(otherHistoryText(finding, memberId));
}

export function otherCluster(urls: readonly string[], remote: RemoteMembers, own: Identity): Error {
  return new BootstrapError(
    `cluster ID mismatch: the members at ${urls.join(",")} belong to cluster ${hexId(remote.clusterId)}, but this configuration creates ` +
      `cluster ${hexId(own.clusterId)}: check --initial-cluster and --initial-cluster-token, or add this member with "member add" and ` +
      "start it with --initial-cluster-state existing",
  );
}

export function noClusterToJoin(): Error {
  return new BootstrapError("cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs");
}

/** The message begins with etcd's text. */
export function alreadyBootstrapped(memberId: MemberId): Error {
  return new BootstrapError(
    `member ${hexId(memberId)} has already been bootstrapped: its data is gone, and without it the member could lose acknowledged writes. ` +
      `Check that the data directory is the right one. If the data is lost: ${replacementAdvice(memberId)}`,
  );
}

/** Defined for the data of one member under the name and the URLs of another: both would share an ID. */
export function foreignData(config: ServerConfig, members: readonly MemberRecord[], memberId: MemberId): Error | undefined {
  const owner = members.find((member) => member.id === memberId);
  const configured = members.find(({ id, name, peerUrls }) => id !== memberId && name === config.name && advertises(config, peerUrls));
  if (owner === undefined || configured === undefined || owner.name === config.name) return undefined;
  return new BootstrapError(
    `the data directory is that of member ${hexId(owner.id)} ("${owner.name}"), but name and peer URLs are those of member ${hexId(configured.id)} ("${config.name}")`,
  );
}

/**
 * Defined if a running cluster knows this founder as started, although it has never run on this
 * data. The check also covers peers that send no history stamps.
 */
export function replacedFounder({ memberId, clusterId, members }: Identity, remote: RemoteMembers): Error | undefined {
  const known = remote.members.find(({ id }) => id === memberId);
  if (remote.clusterId !== clusterId || known === undefined) return undefined;
  if (members.find(({ id }) => id === memberId)?.name === "") return hasStarted(known, remote) ? alreadyBootstrapped(memberId) : undefined;
  // The name is from a restore, so only client URLs are evidence.
  return known.clientUrls.length > 0 ? otherHistory(RESTORED_BESIDE_RUNNING, memberId) : undefined;
}

// -- damage --

export function missingLog({ walDirectory }: ServerConfig): Error {
  return new DataDamagedError(`the write-ahead log is missing in ${walDirectory} (if it is elsewhere, set --wal-dir)`);
}

export function logGap({ kind, logIndex, appliedIndex, appliedTerm }: LogGap): Error {
  return new DataDamagedError(
    kind === "store-behind"
      ? `the store reaches index ${appliedIndex}, but the log begins after index ${logIndex}: the store is older than the log`
      : `the log ends at index ${logIndex}, but the store has entry ${appliedIndex} of term ${appliedTerm}, which the log lacks: the log has lost entries that were on disk`,
  );
}

export function outdatedLogText({ logIndex, appliedIndex }: LogGap): string {
  return `the write-ahead log (index ${logIndex}) is older than the store (index ${appliedIndex}), as in a copy of a running member`;
}

export function forcedOnDamage(config: ServerConfig, damage: Error): Error {
  return new DataDamagedError(`${damage.message}. ${forceNeedsWhole(config)}`, { cause: damage });
}

export function forcedWhileHealing(config: ServerConfig): Error {
  return new DataDamagedError(`this member's data was damaged and it was being healed, so it is incomplete. ${forceNeedsWhole(config)}`);
}

export function unidentified(config: ServerConfig, damage: Error): Error {
  const text = `${damage.message}; neither the log nor the file "identity" identifies the member. ${replaceOrRestore(config)}`;
  return new DataDamagedError(text, { cause: damage });
}

export function twoMembers(owner: WalMetadata, known: Identity, damage: Error): Error {
  return new DataDamagedError(
    `${damage.message}; the log belongs to member ${hexId(owner.memberId)} in cluster ${hexId(owner.clusterId)}, the file "identity" to member ` +
      `${hexId(known.memberId)} in cluster ${hexId(known.clusterId)}: the data directory mixes files of two members`,
    { cause: damage },
  );
}

export function notHealable(config: ServerConfig, identity: Identity, damage: Error): Error {
  return new DataDamagedError(`${damage.message}. ${whyNotHealable(config, identity)}`, { cause: damage });
}

function whyNotHealable(config: ServerConfig, { memberId, members }: Identity): string {
  if (!members.some(({ id }) => id === memberId)) return `The other members are unknown. ${replaceOrRestore(config)}`;
  const voters = members.filter((member) => !member.isLearner);
  if (voters.length === 1) {
    return (
      "This is the only voting member, so no other member can heal it. To back up everything that is still readable, without changing this directory: " +
      `${salvage(config)}; then restore that into an empty data directory (holdfastutl snapshot restore)`
    );
  }
  // The other member has every committed entry, but it has no quorum alone.
  return (
    `With ${voters.length} voting members the others have no quorum without this one, so they cannot heal it: start another one with --force-new-cluster, ` +
    "then add this one again with an empty data directory"
  );
}

function forceNeedsWhole(config: ServerConfig): string {
  return `--force-new-cluster needs a member whose data is undamaged: choose another one, restore a backup, or salvage the data and restore the result: ${salvage(config)}`;
}

function replaceOrRestore(config: ServerConfig): string {
  return (
    "If there are other members, remove this one from the cluster and add it again with an empty data directory; " +
    `if not, restore a backup, or salvage the data and restore the result: ${salvage(config)}`
  );
}

function salvage(config: ServerConfig): string {
  return salvageCommand(dataPathsOf(config));
}
