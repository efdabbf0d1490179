/** The encoding of membership changes inside Raft configuration changes, and of stored members. */
import { concatBytes } from "../base/bytes/bytes.ts";
import type { MemberId } from "../base/ids.ts";
import { Member } from "./gen/index.ts";

export interface MemberRecord {
  readonly id: MemberId;
  /** Empty until the member has started and published itself. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export function encodeMember(record: MemberRecord): Uint8Array {
  return Member.encode(toMessage(record));
}

export function toMessage(record: MemberRecord): Member {
  return Member.create({
    id: record.id,
    name: record.name,
    peerUrls: [...record.peerUrls],
    clientUrls: [...record.clientUrls],
    isLearner: record.isLearner,
  });
}

export function decodeMember(bytes: Uint8Array): MemberRecord {
  const message = Member.decode(bytes);
  return {
    id: message.id as MemberId,
    name: message.name,
    peerUrls: message.peerUrls,
    clientUrls: message.clientUrls,
    isLearner: message.isLearner,
  };
}

/**
 * A member in the JSON that etcd uses in its store, log and responses. The id is a 64-bit JSON
 * number, which JSON.stringify cannot write.
 */
export function memberJson({ id, peerUrls, isLearner, name, clientUrls }: MemberRecord): string {
  const rest = JSON.stringify({
    peerURLs: peerUrls,
    ...(isLearner ? { isLearner } : {}),
    ...(name === "" ? {} : { name }),
    ...(clientUrls.length === 0 ? {} : { clientURLs: clientUrls }),
  });
  return `{"id":${id},${rest.slice(1)}`;
}

/** What a conf-change entry carries beside raft's own steps. */
export interface MemberChange {
  readonly action: "add" | "promote" | "update" | "remove";
  /**
   * For an add, the whole record. Other actions use only the id, and an update also the peer URLs.
   */
  readonly member: MemberRecord;
  /** The id of the waiting request, or 0n if there is none (bootstrap). */
  readonly requestId: bigint;
  /**
   * The learner limit of the proposing member. It is part of the change because all members must
   * reach the same decision, and their settings can differ, for example during a rolling restart.
   * If it is absent, each member uses its own setting.
   */
  readonly learnersMax?: number | undefined;
  /**
   * With "update": takes the member's vote, or returns it. Only Raft's step holds this, so the stored
   * record stays that of a voter, and every release applies the change in the same way.
   */
  readonly vote?: boolean | undefined;
}

const ACTIONS = ["add", "promote", "update", "remove"] as const;
/** In the first byte: a limit follows the request id. */
const WITH_LIMIT = 0x80;
const HEAD_BYTES = 9;

/**
 * Byte 0: the action's number, and whether there is a limit; bytes 1-8: request id; then 4 bytes
 * with the limit, if there is one; the rest: a Member message.
 */
export function encodeMemberChange(change: MemberChange): Uint8Array {
  const { learnersMax } = change;
  const head = new Uint8Array(learnersMax === undefined ? HEAD_BYTES : HEAD_BYTES + 4);
  const view = new DataView(head.buffer);
  head[0] = ACTIONS.indexOf(change.action);
  view.setBigUint64(1, BigInt.asUintN(64, change.requestId));
  if (learnersMax !== undefined) {
    head[0] |= WITH_LIMIT;
    view.setUint32(HEAD_BYTES, Math.min(learnersMax, 0xffffffff));
  }
  return concatBytes([head, encodeMember(change.member)]);
}

/** Returns undefined for invalid bytes. */
export function decodeMemberChange(bytes: Uint8Array): MemberChange | undefined {
  const first = bytes[0] ?? 0xff;
  const action = ACTIONS[first & ~WITH_LIMIT];
  const headBytes = first < WITH_LIMIT ? HEAD_BYTES : HEAD_BYTES + 4;
  if (action === undefined || bytes.byteLength < headBytes) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  return {
    action,
    requestId: view.getBigUint64(1),
    member: decodeMember(bytes.subarray(headBytes)),
    ...(first < WITH_LIMIT ? {} : { learnersMax: view.getUint32(HEAD_BYTES) }),
  };
}
