/**
 * Translates log entries between holdfast's form and etcd's, keeping index, term and meaning, so
 * that both can share one log. Requests already use etcd's encoding, with three differences:
 * holdfast adds fields (own-fields.ts), encodes configuration changes differently, and etcd 3.5
 * writes some requests without an envelope.
 */
import * as api from "../../../api/index.ts";
import { decodeMemberChange, encodeMemberChange, type MemberChange, memberJson } from "../../../api/member-change.ts";
import { Writer } from "../../../api/wire/writer.ts";
import { EMPTY_BYTES, utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import type { MemberId } from "../../../base/ids.ts";
import { type ConfChange, ConfChangeDecodeError, decodeConfChange, type Entry, encodeConfChange } from "../../../raft/index.ts";
import {
  decodeConfChange as decodeEtcdConfChange,
  decodeV2Request,
  type EtcdEntry,
  encodeConfChange as encodeEtcdConfChange,
  type V2Request,
} from "../files/index.ts";
import { EntryUntranslatableError } from "./errors.ts";
import { OLD_FORM_FIELD, readOwnFields, UNDATED_MARK, withEtcdRules } from "./own-fields.ts";

/**
 * Translates an entry or forwarded proposal from etcd. Requests are marked to be applied by etcd's
 * rules. @throws EntryUntranslatableError, ProtoDecodeError
 */
export function fromEtcd({ term, index, type, data }: EtcdEntry): Entry {
  return { term, index, type, data: type === "normal" ? requestFromEtcd(data) : changeFromEtcd(data) };
}

/**
 * Translates an entry for an etcd member or an etcd WAL. In a proposal (term 0), a leader-only
 * request becomes an empty entry.
 * @throws EntryUntranslatableError if etcd would apply it differently or crash on it
 */
export function toEtcd({ term, index, type, data }: Entry): EtcdEntry {
  return { term, index, type, data: type === "normal" ? requestToEtcd(data, { term, index }) : changeToEtcd(data, index) };
}

function requestFromEtcd(data: Uint8Array): Uint8Array {
  if (data.length === 0) return EMPTY_BYTES;
  const old = decodeV2Request(data);
  return withEtcdRules(old === undefined ? data : newForm(old, data), UNDATED_MARK);
}

const ALARM_FIELD = 10;
const HEADER_FIELD = 100;
const VERSION_FIELD = 1300;
const ATTRIBUTES_FIELD = 1301;
const BYTES = 2;

/**
 * Converts to etcd 3.6's form and keeps the original bytes, because an etcd 3.5 proposer recognizes
 * only those. The writer works back to front.
 */
function newForm(old: V2Request, data: Uint8Array): Uint8Array {
  const writer = new Writer(256 + data.length);
  writer.bytes(OLD_FORM_FIELD * 8 + BYTES, data);
  const headerEnd = writer.length;
  writer.bigint(1 * 8, old.id);
  writer.close(HEADER_FIELD * 8 + BYTES, headerEnd);
  if (old.kind === "attributes") {
    const memberAttributes = api.MemberAttributes.create({ name: old.name, clientUrls: [...old.clientUrls] });
    const body = api.ClusterMemberAttrSetRequest.create({ memberId: old.memberId, memberAttributes });
    writer.bytes(ATTRIBUTES_FIELD * 8 + BYTES, api.ClusterMemberAttrSetRequest.encode(body));
  } else if (old.kind === "cluster-version") {
    const body = api.ClusterVersionSetRequest.create({ ver: old.version });
    writer.bytes(VERSION_FIELD * 8 + BYTES, api.ClusterVersionSetRequest.encode(body));
  } else {
    // Reads and writes of the v2 API leave the v3 data unchanged, and holdfast has no v2 store.
    // Listing the alarms changes nothing either, and every release of holdfast can apply it.
    writer.bytes(ALARM_FIELD * 8 + BYTES, api.AlarmRequest.encode(api.AlarmRequest.create({ action: api.AlarmAction.GET })));
  }
  return writer.copy();
}

function requestToEtcd(data: Uint8Array, { term, index }: Pick<Entry, "term" | "index">): Uint8Array {
  if (data.length === 0) return data;
  const { leaderTerm, etcdRules, oldForm, isCompaction, rest } = readOwnFields(data);
  // Our members drop it.
  if (leaderTerm !== 0 && leaderTerm !== term) return EMPTY_BYTES;
  if (index > 0 && !etcdRules && (isCompaction || leaderTerm !== 0))
    throw new EntryUntranslatableError(`entry ${index} was made when there was no etcd member, who could apply it otherwise`);
  return oldForm ?? rest;
}

interface ChangeContext {
  readonly peerURLs?: string[] | null;
  readonly name?: string;
  readonly clientURLs?: string[] | null;
  readonly isPromote?: boolean;
}

function changeFromEtcd(data: Uint8Array): Uint8Array {
  const { id, kind, memberId, context } = decodeEtcdConfChange(data);
  const said = contextOf(context);
  const change: MemberChange = {
    action: kind === "remove" || kind === "update" ? kind : said.isPromote === true ? "promote" : "add",
    member: {
      id: memberId as MemberId,
      name: said.name ?? "",
      peerUrls: said.peerURLs ?? [],
      clientUrls: said.clientURLs ?? [],
      isLearner: kind === "add-learner",
    },
    requestId: id,
  };
  return encodeConfChange({ steps: [{ kind, memberId }], context: encodeMemberChange(change) });
}

/** Its id is that of the change, exactly. */
function contextOf(bytes: Uint8Array): ChangeContext {
  if (bytes.length === 0) return {};
  try {
    return JSON.parse(utf8Text(bytes)) as ChangeContext;
  } catch (error) {
    throw new EntryUntranslatableError("a configuration change does not say what it is about", { cause: error });
  }
}

function changeToEtcd(data: Uint8Array, index: number): Uint8Array {
  const change = decodeConfChange(data);
  if (change instanceof ConfChangeDecodeError) throw new EntryUntranslatableError(`entry ${index}: ${change.message}`, { cause: change });
  const { step, member } = forEtcd(change);
  return encodeEtcdConfChange({ id: member.requestId, kind: step.kind, memberId: step.memberId, context: contextFor(member) });
}

/**
 * The one step that a change of etcd has. @throws EntryUntranslatableError: such a change must not
 * be proposed where there are etcd members
 */
export function forEtcd({ steps, joint, context }: ConfChange): {
  readonly step: ConfChange["steps"][number];
  readonly member: MemberChange;
} {
  const [step] = steps;
  if (step === undefined || steps.length !== 1 || joint === true)
    throw new EntryUntranslatableError("etcd members take one change of the members at a time");
  const member = decodeMemberChange(context);
  if (member === undefined || member.member.id !== step.memberId)
    throw new EntryUntranslatableError("a configuration change does not say whom it is about");
  if (member.action === "update" && step.kind !== "update") throw new EntryUntranslatableError("etcd members cannot move a vote");
  return { step, member };
}

function contextFor({ action, member }: MemberChange): Uint8Array {
  if (action === "remove") return EMPTY_BYTES;
  if (action === "promote") return utf8Bytes(`{"id":${member.id},"peerURLs":null,"isPromote":true}`);
  return utf8Bytes(memberJson(member));
}
