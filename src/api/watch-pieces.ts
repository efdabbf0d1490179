/**
 * Encodes a watch response with large values without copying them. Its pieces are the stored
 * key-values, with their tags and lengths in between. Together they equal the output of `encode`.
 *
 * Events stay objects, because watchers share them.
 */
import { type Event, KeyValue } from "./gen/kv.ts";
import { WatchResponse } from "./gen/rpc.ts";
import { Writer } from "./wire/writer.ts";

/** For smaller events and responses, one copy costs less than the pieces. */
const EVENT_BYTES_MIN = 1024;
const RESPONSE_BYTES_MIN = 128 * 1024;
const Tag = { type: 8, kv: 18, prevKv: 26, event: 90 } as const;

const heads = new Writer();

/** True if `watchPieces` pays. It looks only at the first event of a response with small ones. */
export function hasLargeEvents({ events }: WatchResponse): boolean {
  let bytes = 0;
  for (let i = 0; i < events.length && bytes >= i * EVENT_BYTES_MIN; i += 1) {
    const { kv, prevKv } = events[i] as Event;
    bytes += (kv?.wire?.length ?? 0) + (prevKv?.wire?.length ?? 0);
    if (bytes >= RESPONSE_BYTES_MIN) return true;
  }
  return false;
}

export function watchPieces(response: WatchResponse): Uint8Array[] {
  const { header, watchId, created, canceled, compactRevision, cancelReason, fragment } = response;
  const pieces = [WatchResponse.encode({ header, watchId, created, canceled, compactRevision, cancelReason, fragment, events: [] })];
  for (const { type, kv, prevKv } of response.events) {
    const fields = [...fieldOf(Tag.kv, kv), ...fieldOf(Tag.prevKv, prevKv)];
    // The writer fills its memory from the back.
    if (type !== 0) heads.number(Tag.type, type);
    heads.varint32(fields.reduce((bytes, { length }) => bytes + length, heads.length));
    heads.varint32(Tag.event);
    pieces.push(heads.take(), ...fields);
  }
  return pieces;
}

function fieldOf(tag: number, kv: KeyValue | undefined): Uint8Array[] {
  if (kv === undefined) return [];
  const wire = kv.wire ?? KeyValue.encode(kv);
  heads.varint32(wire.length);
  heads.varint32(tag);
  return [heads.take(), wire];
}
