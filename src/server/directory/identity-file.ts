/**
 * The file `member/identity` stores this member's IDs and its last known peers, so that it can be
 * healed when both the WAL and the store are damaged. It is replaced atomically on each membership
 * change. It is only a copy and never the source of truth for membership.
 */

import type { MemberRecord } from "../../api/member-change.ts";
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Disk } from "../../base/disk.ts";
import { type ClusterId, hexId, type MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { readSnapshotFile, WalCorruptError, writeSnapshotFile } from "../../storage/wal/index.ts";
import type { HistoryIdentity } from "../history-identity/history-identity.ts";

export interface Identity {
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  /** All members, this one included, as far as known. */
  readonly members: readonly MemberRecord[];
  /** Absent when it is unknown. */
  readonly history?: HistoryIdentity | undefined;
  /** Why this member must not serve from its data again (history-identity/history-guard.ts). */
  readonly fork?: string | undefined;
  /** The members that `--force-new-cluster` removed while they had a quorum (start/decide.ts). */
  readonly spared?: readonly MemberId[] | undefined;
  /** The file ID of the WAL directory at the last start. */
  readonly walId?: string | undefined;
}

/** Whether the other voters are a quorum without that member. */
export function isHealable({ memberId, members }: Pick<Identity, "memberId" | "members">): boolean {
  const voters = members.filter((member) => !member.isLearner);
  return members.some(({ id }) => id === memberId) && voters.filter(({ id }) => id !== memberId).length > voters.length / 2;
}

/** All members except this one. */
export function othersOf({ memberId, members }: Identity): MemberRecord[] {
  return members.filter((member) => member.id !== memberId);
}

export const IDENTITY_FILE = "identity";

export interface IdentityJson {
  readonly memberId: string;
  readonly clusterId: string;
  readonly members: readonly {
    readonly id: string;
    readonly name: string;
    readonly peerUrls: readonly string[];
    readonly isLearner: boolean;
  }[];
  readonly history?: HistoryIdentity | undefined;
  readonly fork?: string | undefined;
  readonly spared?: readonly string[] | undefined;
  readonly walId?: string | undefined;
}

export function identityToJson({ memberId, clusterId, members, history, fork, spared, walId }: Identity): IdentityJson {
  return {
    memberId: hexId(memberId),
    clusterId: hexId(clusterId),
    members: members.map(({ id, name, peerUrls, isLearner }) => ({ id: hexId(id), name, peerUrls, isLearner })),
    history,
    fork,
    spared: spared?.map(hexId),
    walId,
  };
}

export function identityFromJson({ memberId, clusterId, members, history, fork, spared, walId }: IdentityJson): Identity {
  return {
    memberId: idFromHex(memberId),
    clusterId: idFromHex(clusterId) as bigint as ClusterId,
    members: members.map(({ id, name, peerUrls, isLearner }) => ({ id: idFromHex(id), name, peerUrls, clientUrls: [], isLearner })),
    history,
    fork,
    spared: spared?.map(idFromHex),
    walId,
  };
}

export function idFromHex(text: string): MemberId {
  return BigInt(`0x${text}`) as MemberId;
}

/** Undefined if the file is missing or damaged. The next start with an intact WAL rewrites it. */
export async function readIdentity(disk: Disk, directory: string, logger: Logger): Promise<Identity | undefined> {
  try {
    const bytes = await readSnapshotFile(disk, directory, IDENTITY_FILE);
    return bytes === undefined ? undefined : identityFromJson(JSON.parse(utf8Text(bytes)) as IdentityJson);
  } catch (error) {
    if (!(error instanceof WalCorruptError || error instanceof SyntaxError)) throw error;
    logger.warn({ directory, name: IDENTITY_FILE, error: error.message }, "the file with this member's identity is damaged");
    return undefined;
  }
}

/**
 * Keeps the file up to date. Writes one at a time; of several changes while one is written only the
 * last one counts.
 */
export class IdentityFile {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #logger: Logger;
  #identity: Identity;
  /** What is in the file. */
  #written: string | undefined;
  #writing: Promise<void> | undefined;

  /**
   * `identity` is what the members are now, `written` what the file says; undefined when it has to
   * be written.
   */
  constructor(disk: Disk, directory: string, logger: Logger, identity: Identity, written: Identity | undefined) {
    this.#disk = disk;
    this.#directory = directory;
    this.#logger = logger;
    this.#identity = identity;
    this.#written = written === undefined ? undefined : JSON.stringify(identityToJson(written));
  }

  /**
   * Records a membership change. A failed write is logged and retried at the next change or start.
   */
  update(members: readonly MemberRecord[]): void {
    this.#identity = { ...this.#identity, members };
    this.#writing ??= this.#write();
  }

  setHistoryIdentity(history: HistoryIdentity | undefined): void {
    this.#identity = { ...this.#identity, history };
    this.#writing ??= this.#write();
  }

  setFork(fork: string): void {
    this.#identity = { ...this.#identity, fork };
    this.#writing ??= this.#write();
  }

  /** Resolves when nothing is being written. */
  async settled(): Promise<void> {
    await this.#writing;
  }

  async #write(): Promise<void> {
    // Without a change this would otherwise end before `#writing` is set, and block all later
    // writes.
    await Promise.resolve();
    try {
      for (;;) {
        const text = JSON.stringify(identityToJson(this.#identity));
        if (text === this.#written) return;
        await writeSnapshotFile(this.#disk, this.#directory, IDENTITY_FILE, utf8Bytes(text));
        this.#written = text;
      }
    } catch (error) {
      this.#logger.warn({ error: String(error), name: IDENTITY_FILE }, "failed to write this member's identity");
    } finally {
      this.#writing = undefined;
    }
  }
}
