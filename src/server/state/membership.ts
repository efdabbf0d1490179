/**
 * Who belongs to the cluster: the one store of membership (test/failure-catalogue.md:
 * BM5, BM6), changed only by applied entries and written in the same batch as everything else.
 * Removed ids are kept for good, so that they can never come back.
 */

import { decodeMember, encodeMember, type MemberChange, type MemberRecord } from "../../api/member-change.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { assert } from "../../base/assert.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { EtcdError } from "../../base/errors.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import type { ConfState } from "../../raft/index.ts";
import { type BackendBatch, RowSpace } from "../../storage/backend/index.ts";
import { openRow, sealRow } from "./checked-row.ts";
import { FORMAT_LEVEL, formatLevelOf, withFormatLevel } from "./format-level.ts";

const ACTIVE = 0x61; // "a"
const REMOVED = 0x72; // "r"

function rowKey(kind: number, id: MemberId): Uint8Array {
  const bytes = new Uint8Array(10);
  bytes[0] = RowSpace.member;
  bytes[1] = kind;
  new DataView(bytes.buffer).setBigUint64(2, id);
  return bytes;
}

export const MEMBER_ROWS = { gte: new Uint8Array([RowSpace.member]), lt: new Uint8Array([RowSpace.member + 1]) } as const;

export class Membership {
  readonly #members = new Map<MemberId, MemberRecord>();
  readonly #removed = new Set<MemberId>();
  readonly #learnersMax: number;
  #confState: Pick<ConfState, "voters" | "learners"> = { voters: [], learners: [] };
  #formatLevel: number;

  /** A new cluster starts at the highest format level, because none of its members has started. */
  constructor(options: { learnersMax: number; formatLevel?: number | undefined }) {
    this.#learnersMax = options.learnersMax;
    this.#formatLevel = options.formatLevel ?? FORMAT_LEVEL;
  }

  /**
   * Rows below {@link MEMBER_ROWS}. @throws BackendBrokenError when one is not what was written.
   */
  load(rows: Iterable<readonly [Uint8Array, Uint8Array]>): void {
    for (const [key, value] of rows) {
      const id = new DataView(key.buffer, key.byteOffset, key.byteLength).getBigUint64(2) as MemberId;
      if (key[1] === REMOVED) {
        this.#removed.add(id);
        openRow(key, value, `the row of the removed member ${hexId(id)}`);
      } else {
        assert(key[1] === ACTIVE, "a member row is neither active nor removed", { kind: key[1] });
        const member = openRow(key, value, `the row of member ${hexId(id)}`);
        this.#members.set(id, decodeMember(member));
        this.#formatLevel = Math.min(this.#formatLevel, formatLevelOf(member));
      }
    }
  }

  /** Independent of this one. */
  copy(): Membership {
    const copy = new Membership({ learnersMax: this.#learnersMax, formatLevel: this.#formatLevel });
    for (const [id, member] of this.#members) copy.#members.set(id, member);
    for (const id of this.#removed) copy.#removed.add(id);
    copy.#confState = this.#confState;
    return copy;
  }

  /** See `format-level.ts`. */
  get formatLevel(): number {
    return this.#formatLevel;
  }

  setFormatLevel(level: number, batch: BackendBatch): void {
    this.#formatLevel = Math.min(level, FORMAT_LEVEL);
    for (const member of [...this.#members.values()]) this.#put(member, batch);
  }

  /** Raft's configuration decides who votes. A stored record does not show a demotion. */
  follow(confState: ConfState): void {
    this.#confState = confState;
  }

  get(id: MemberId): MemberRecord | undefined {
    const stored = this.#members.get(id);
    return stored && this.#withVote(stored);
  }

  /** Whether the member has been a voter and is a learner now. */
  isDemoted(id: MemberId): boolean {
    return this.#members.get(id)?.isLearner === false && this.#confState.learners.includes(id);
  }

  /** The change that makes a learner a voter. */
  promotionOf(member: MemberRecord): Omit<MemberChange, "requestId"> {
    const stored = this.#members.get(member.id);
    return stored !== undefined && this.isDemoted(member.id)
      ? { action: "update", member: stored, vote: true }
      : { action: "promote", member };
  }

  isRemoved(id: MemberId): boolean {
    return this.#removed.has(id);
  }

  /** Ascending by id. */
  list(): MemberRecord[] {
    return [...this.#members.values()].map((stored) => this.#withVote(stored)).sort((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0));
  }

  removedIds(): MemberId[] {
    return [...this.#removed].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
  }

  get size(): number {
    return this.#members.size;
  }

  /** By the stored records, because an old log must replay with the same decision. */
  get #learners(): number {
    return [...this.#members.values()].filter((member) => member.isLearner).length;
  }

  voters(): MemberRecord[] {
    return this.list().filter((member) => !member.isLearner);
  }

  /** Why the change must be rejected at this point of the log, or undefined. */
  check(change: MemberChange): EtcdError | undefined {
    const { id } = change.member;
    const known = this.#members.get(id);
    switch (change.action) {
      case "add":
        if (this.#removed.has(id)) return rpcError("member-not-found");
        if (known !== undefined) return rpcError("member-exists");
        if (this.#urlTaken(change.member)) return rpcError("peer-url-exists");
        return change.member.isLearner && this.#learners >= (change.learnersMax ?? this.#learnersMax)
          ? rpcError("too-many-learners")
          : undefined;
      case "promote":
        if (known === undefined) return rpcError("member-not-found");
        return known.isLearner ? undefined : rpcError("member-not-learner");
      case "update":
        if (known === undefined) return rpcError("member-not-found");
        return this.#urlTaken(change.member) ? rpcError("peer-url-exists") : undefined;
      case "remove":
        return known === undefined ? rpcError("member-not-found") : undefined;
      default:
        return change.action satisfies never;
    }
  }

  /**
   * Applies a checked change. Changes only the fields that the action names
   * (test/failure-catalogue.md: BM7).
   */
  apply(change: MemberChange, batch: BackendBatch): void {
    const { id } = change.member;
    const known = this.#members.get(id);
    switch (change.action) {
      case "add":
        this.#put({ ...change.member, clientUrls: [...change.member.clientUrls] }, batch);
        return;
      case "promote":
        assert(known !== undefined, "the promoted member is unknown");
        this.#put({ ...known, isLearner: false }, batch);
        return;
      case "update":
        assert(known !== undefined, "the updated member is unknown");
        this.#put({ ...known, peerUrls: change.member.peerUrls }, batch);
        return;
      case "remove":
        this.#members.delete(id);
        this.#removed.add(id);
        batch.delete(rowKey(ACTIVE, id));
        batch.put(rowKey(REMOVED, id), sealRow(rowKey(REMOVED, id), EMPTY_BYTES));
        // The removed row may have been the only one with the lower level.
        if (this.#formatLevel < FORMAT_LEVEL) this.setFormatLevel(this.#formatLevel, batch);
        return;
      default:
        change.action satisfies never;
    }
  }

  /** A member publishes its name and client URLs. Unknown (removed meanwhile) ids are ignored. */
  setAttributes(id: MemberId, attributes: { name: string; clientUrls: readonly string[] }, batch: BackendBatch): void {
    const known = this.#members.get(id);
    if (known === undefined) return;
    this.#put({ ...known, name: attributes.name, clientUrls: attributes.clientUrls }, batch);
  }

  #withVote(stored: MemberRecord): MemberRecord {
    const { voters, learners } = this.#confState;
    return (stored.isLearner ? voters : learners).includes(stored.id) ? { ...stored, isLearner: !stored.isLearner } : stored;
  }

  #put(record: MemberRecord, batch: BackendBatch): void {
    this.#members.set(record.id, record);
    const key = rowKey(ACTIVE, record.id);
    batch.put(key, sealRow(key, withFormatLevel(encodeMember(record), this.#formatLevel)));
  }

  #urlTaken(candidate: MemberRecord): boolean {
    for (const member of this.#members.values()) {
      if (member.id !== candidate.id && member.peerUrls.some((url) => candidate.peerUrls.includes(url))) return true;
    }
    return false;
  }
}
