/**
 * The two long-lived streams between etcd members, after their HTTP headers. Numbers outside
 * protobuf are 8 bytes, big-endian.
 *
 *     message   length, Message; repeated
 *     msgapp    a type byte, then:
 *               0  nothing (a link heartbeat)
 *               1  entry count, length and Entry for each, commit index; the other fields
 *                  follow from the previous message
 *               2  length, Message
 */
import { Reader } from "../../../api/wire/reader.ts";
import { Writer } from "../../../api/wire/writer.ts";
import type { LogIndex, MemberId, Term } from "../../../base/ids.ts";
import { type EtcdEntry, readEntry, writeEntry } from "../../../storage/etcd-compat/files/raft-messages.ts";
import { PeerFrameError } from "../errors.ts";
import { type Parser, readLength } from "./byte-parser.ts";
import {
  decodeEtcdMessage,
  type EtcdMessage,
  EtcdType,
  etcdMessage,
  isSignOfLife,
  SIGN_OF_LIFE,
  writeEtcdMessage,
} from "./raft-message.ts";

export type StreamKind = "message" | "msgapp";

const LENGTH_BYTES = 8;
/** More than one message ever has; its length bounds them anyway. */
const ENTRIES_MAX = 1 << 24;

const Form = { signOfLife: 0, entries: 1, message: 2 } as const;

/**
 * Parses a stream's messages, including link heartbeats. `sizeMax` limits one message, in bytes.
 */
export function parseStream(
  kind: StreamKind,
  ends: { readonly from: MemberId; readonly to: MemberId },
  sizeMax: number,
  onMessage: (message: EtcdMessage) => void,
): Parser {
  return kind === "message" ? parseMessages(sizeMax, onMessage) : parseAppends(ends, sizeMax, onMessage);
}

function* parseMessages(sizeMax: number, onMessage: (message: EtcdMessage) => void): Parser {
  for (;;) {
    const length = readLength(yield LENGTH_BYTES, sizeMax);
    onMessage(decodeEtcdMessage(yield length));
  }
}

function* parseAppends(
  ends: { readonly from: MemberId; readonly to: MemberId },
  sizeMax: number,
  onMessage: (message: EtcdMessage) => void,
): Parser {
  let term: Term = 0;
  let index: LogIndex = 0;
  for (;;) {
    const [form] = yield 1;
    if (form === Form.signOfLife) {
      onMessage(SIGN_OF_LIFE);
    } else if (form === Form.message) {
      const message = decodeEtcdMessage(yield readLength(yield LENGTH_BYTES, sizeMax));
      term = message.term;
      index = lastIndexOf(message);
      onMessage(message);
    } else if (form === Form.entries) {
      const count = readLength(yield LENGTH_BYTES, ENTRIES_MAX);
      const entries: EtcdEntry[] = [];
      let left = sizeMax;
      while (entries.length < count) {
        const length = readLength(yield LENGTH_BYTES, left);
        left -= length;
        const bytes = yield length;
        entries.push(readEntry(new Reader(bytes), length));
      }
      const commit = readLength(yield LENGTH_BYTES, Number.MAX_SAFE_INTEGER - 1);
      onMessage(etcdMessage(EtcdType.append, ends, { term, logTerm: term, index, entries, commit }));
      index += count;
    } else {
      throw new PeerFrameError(`form ${form} in a stream of appends`);
    }
  }
}

function lastIndexOf({ index, entries }: EtcdMessage): LogIndex {
  return entries.at(-1)?.index ?? index;
}

/** The sending end of one stream. Each call gives the bytes of one message. */
export class StreamEncoder {
  readonly kind: StreamKind;
  readonly #writer = new Writer();
  /** What the other end expects of the next append. */
  #term: Term = 0;
  #index: LogIndex = 0;

  constructor(kind: StreamKind) {
    this.kind = kind;
  }

  encode(message: EtcdMessage): Uint8Array {
    const writer = this.#writer;
    if (this.kind === "message") {
      writeWithLength(writer, () => writeEtcdMessage(writer, message));
    } else if (isSignOfLife(message)) {
      writer.byte(Form.signOfLife);
    } else if (message.index === this.#index && message.logTerm === this.#term && message.term === this.#term) {
      const { entries } = message;
      writeLength(writer, message.commit);
      for (let i = entries.length - 1; i >= 0; i--) writeWithLength(writer, () => writeEntry(writer, entries[i] as EtcdEntry));
      writeLength(writer, entries.length);
      writer.byte(Form.entries);
      this.#index += entries.length;
    } else {
      writeWithLength(writer, () => writeEtcdMessage(writer, message));
      writer.byte(Form.message);
      this.#term = message.term;
      this.#index = lastIndexOf(message);
    }
    return writer.take();
  }
}

/** The writer works from the back to the front. */
function writeWithLength(writer: Writer, write: () => void): void {
  const end = writer.length;
  write();
  writeLength(writer, writer.length - end);
}

function writeLength(writer: Writer, value: number): void {
  writer.uint32(value >>> 0);
  writer.uint32(Math.floor(value / 2 ** 32));
}
