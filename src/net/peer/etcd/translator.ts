/**
 * Translates raft messages between holdfast's form and etcd's, for one peer. Term, index and commit
 * mean the same in both, and differences are noted where they are translated. Messages that would
 * crash an etcd member are neither sent nor accepted.
 */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { EMPTY_BYTES, equalBytes, utf8Bytes } from "../../../base/bytes/bytes.ts";
import type { LogIndex } from "../../../base/ids.ts";
import type { Entry, Message, Propose } from "../../../raft/index.ts";
import type { EtcdEntry } from "../../../storage/etcd-compat/files/raft-messages.ts";
import { EntryUntranslatableError, fromEtcd, toEtcd } from "../../../storage/etcd-compat/raft/index.ts";
import { whyFatalToEtcd } from "./fatal-entries.ts";
import { HeartbeatContexts } from "./heartbeat-contexts.ts";
import { type EtcdMessage, EtcdType, etcdMessage } from "./raft-message.ts";

/** In votes after a transfer of leadership: the receiver votes although it still hears a leader. */
const TRANSFER = utf8Bytes("CampaignTransfer");
const CONTEXT_BYTES = 8;

export interface TranslatorHooks {
  /** The etcd member cannot accept the entry at `index`, which also blocks all later entries. */
  onUnsendable(index: LogIndex, problem: string): void;
}

export class Translator {
  readonly #hooks: TranslatorHooks;
  readonly #contexts = new HeartbeatContexts();

  constructor(hooks: TranslatorHooks) {
    this.#hooks = hooks;
  }

  /** Undefined for a message that etcd has no equivalent for or must not receive. */
  toEtcd(message: Message): EtcdMessage | undefined {
    const { term } = message;
    switch (message.type) {
      case "vote-request":
        // etcd's message has no field for the candidate's commit index.
        return etcdMessage(message.pre ? EtcdType.preVote : EtcdType.vote, message, {
          term,
          index: message.lastIndex,
          logTerm: message.lastTerm,
          context: message.transfer ? TRANSFER : EMPTY_BYTES,
        });
      case "vote-response":
        return etcdMessage(message.pre ? EtcdType.preVoteResponse : EtcdType.voteResponse, message, { term, reject: !message.granted });
      case "append-request": {
        const entries = this.#entriesFor(message.entries);
        if (entries === undefined) return undefined;
        const { prevIndex, prevTerm, commit } = message;
        return etcdMessage(EtcdType.append, message, { term, index: prevIndex, logTerm: prevTerm, entries, commit });
      }
      case "append-response": {
        const { index, rejected, hintIndex, hintTerm } = message;
        // The extra fields of a successful response are specific to holdfast.
        const hints = rejected ? { rejectHint: hintIndex, logTerm: hintTerm } : {};
        return etcdMessage(EtcdType.appendResponse, message, { term, index, reject: rejected, ...hints });
      }
      case "heartbeat":
        // Round 0 requests no response. etcd responds anyway, without a round.
        return etcdMessage(EtcdType.heartbeat, message, {
          term,
          commit: message.commit,
          context: message.round === 0 ? EMPTY_BYTES : numberContext(BigInt(message.round)),
        });
      case "heartbeat-response": {
        const context = message.round === 0 ? EMPTY_BYTES : this.#contexts.take(message.round);
        // A leader of 3.7 reads 8 bytes if there are any.
        if (context === undefined || (context.length > 0 && context.length < CONTEXT_BYTES)) return undefined;
        return etcdMessage(EtcdType.heartbeatResponse, message, { term, context });
      }
      // These two carry no term: an etcd member crashes when it forwards one that has a term.
      case "propose": {
        const entries = this.#proposed(message);
        return entries.length === 0 ? undefined : etcdMessage(EtcdType.propose, message, { entries });
      }
      case "read-index-request":
        return etcdMessage(EtcdType.readIndex, message, { entries: [question(message.context)] });
      case "read-index-response":
        return etcdMessage(EtcdType.readIndexResponse, message, { term, index: message.index, entries: [question(message.context)] });
      case "timeout-now":
        return etcdMessage(EtcdType.timeoutNow, message, { term });
      // Only etcd's leader itself begins a transfer.
      case "transfer-leader":
        return undefined;
      // Travels with the state.
      case "snapshot":
        return undefined;
      default:
        return message satisfies never;
    }
  }

  /**
   * Undefined for a local-only or empty message.
   * @throws ProtoDecodeError; EntryUntranslatableError for an append with an invalid entry
   */
  fromEtcd(message: EtcdMessage): Message | undefined {
    const { type, from, to, term, index, logTerm, commit, reject, context, entries } = message;
    const head = { from, to, term };
    switch (type) {
      case EtcdType.preVote:
      case EtcdType.vote:
        return {
          type: "vote-request",
          ...head,
          pre: type === EtcdType.preVote,
          lastIndex: index,
          lastTerm: logTerm,
          commit: 0,
          commitTerm: 0,
          transfer: equalBytes(context, TRANSFER),
        };
      case EtcdType.preVoteResponse:
      case EtcdType.voteResponse:
        return { type: "vote-response", ...head, pre: type === EtcdType.preVoteResponse, granted: !reject, commit: 0, commitTerm: 0 };
      case EtcdType.append:
        return { type: "append-request", ...head, prevIndex: index, prevTerm: logTerm, commit, entries: entries.map(fromEtcd) };
      case EtcdType.appendResponse: {
        const hints = reject ? { hintIndex: message.rejectHint, hintTerm: logTerm } : { hintIndex: 0, hintTerm: 0 };
        return { type: "append-response", ...head, rejected: reject, index, ...hints };
      }
      case EtcdType.heartbeat:
        return { type: "heartbeat", ...head, commit, round: this.#contexts.remember(context) };
      case EtcdType.heartbeatResponse: {
        const round = context.length === 0 ? 0 : contextNumber(context);
        return round === undefined || round > Number.MAX_SAFE_INTEGER
          ? undefined
          : { type: "heartbeat-response", ...head, round: Number(round) };
      }
      case EtcdType.propose: {
        const proposed = term === 0 ? entries.flatMap(proposedByEtcd) : [];
        return proposed.length === 0 ? undefined : { type: "propose", ...head, entries: proposed };
      }
      case EtcdType.readIndex: {
        const asked = term === 0 ? questionOf(entries) : undefined;
        return asked === undefined ? undefined : { type: "read-index-request", ...head, context: asked };
      }
      case EtcdType.readIndexResponse: {
        const asked = questionOf(entries);
        return asked === undefined ? undefined : { type: "read-index-response", ...head, context: asked, index };
      }
      case EtcdType.timeoutNow:
        return { type: "timeout-now", ...head };
      default:
        return undefined;
    }
  }

  #entriesFor(entries: readonly Entry[]): readonly EtcdEntry[] | undefined {
    const translated: EtcdEntry[] = [];
    for (const entry of entries) {
      const result = translate(entry);
      if (typeof result === "string") {
        this.#hooks.onUnsendable(entry.index, result);
        return undefined;
      }
      translated.push(result);
    }
    return translated;
  }

  /** Drops empty entries and those that would crash etcd. */
  #proposed({ entries }: Propose): readonly EtcdEntry[] {
    return entries.flatMap(({ type, data }) => {
      const entry = translate({ type, data, term: 0, index: 0 });
      return typeof entry === "string" || entry.data.length === 0 ? [] : [entry];
    });
  }
}

/** The translated entry, or the reason why an etcd member cannot accept it. */
function translate(entry: Entry): EtcdEntry | string {
  try {
    const translated = toEtcd(entry);
    return whyFatalToEtcd(translated) ?? translated;
  } catch (error) {
    if (!isUntranslatable(error)) throw error;
    return error.message;
  }
}

function proposedByEtcd(entry: EtcdEntry): Propose["entries"] {
  if (entry.data.length === 0 || whyFatalToEtcd({ ...entry, index: 0 }) !== undefined) return [];
  try {
    const { type, data } = fromEtcd(entry);
    return [{ type, data }];
  } catch (error) {
    if (!isUntranslatable(error)) throw error;
    return [];
  }
}

function isUntranslatable(error: unknown): error is Error {
  return error instanceof EntryUntranslatableError || error instanceof ProtoDecodeError;
}

/** Encodes a ReadIndex context as the pseudo-entry that etcd expects. */
function question(context: bigint): EtcdEntry {
  return { type: "normal", term: 0, index: 0, data: numberContext(context) };
}

function questionOf(entries: readonly EtcdEntry[]): bigint | undefined {
  const [only] = entries;
  return only === undefined || entries.length !== 1 ? undefined : contextNumber(only.data);
}

function numberContext(value: bigint): Uint8Array {
  const bytes = new Uint8Array(CONTEXT_BYTES);
  new DataView(bytes.buffer).setBigUint64(0, value);
  return bytes;
}

function contextNumber(bytes: Uint8Array): bigint | undefined {
  return bytes.length === CONTEXT_BYTES ? new DataView(bytes.buffer, bytes.byteOffset, CONTEXT_BYTES).getBigUint64(0) : undefined;
}
