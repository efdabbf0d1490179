/** Estimates the size of a message without encoding it. */
import type { FieldDescriptor, MessageType } from "./wire/message-type.ts";

/** The approximate size of a piece, which takes about a millisecond to encode. */
export const PIECE_BYTES = 256 * 1024;
/** The assumed overhead of a field or message. */
const OVERHEAD_BYTES = 24;

/** A field that can be long. */
export interface FieldWeights {
  readonly field: FieldDescriptor;
  /** The type of its messages, if there are lists in them. */
  readonly cuttable: MessageType<object> | undefined;
  /** Estimates one value. May stop counting above `max`. */
  weigh(value: unknown, max: number): number;
}

const known = new Map<MessageType<object>, readonly FieldWeights[]>();

/** The fields of the type that can be large. */
export function weightsOf(type: MessageType<object>): readonly FieldWeights[] {
  let weights = known.get(type);
  if (weights === undefined) {
    weights = type.fields.filter((field) => canBeLong(field)).map(weightsOfField);
    known.set(type, weights);
  }
  return weights;
}

function canBeLong({ kind, repeated, message }: FieldDescriptor, outer: readonly MessageType<object>[] = []): boolean {
  if (kind === "bytes" || kind === "string" || kind === "map") return true;
  const type = message?.();
  // Lists of numbers are short, and packed into one piece.
  if (repeated) return type !== undefined;
  return type !== undefined && !outer.includes(type) && type.fields.some((field) => canBeLong(field, [...outer, type]));
}

function weightsOfField(field: FieldDescriptor): FieldWeights {
  const type = field.kind === "message" ? field.message?.() : undefined;
  return {
    field,
    cuttable: type !== undefined && hasLists(type, []) ? type : undefined,
    weigh: type === undefined ? weighScalar : (value, max) => weigh(type, value as object, max),
  };
}

function hasLists(type: MessageType<object>, outer: readonly MessageType<object>[]): boolean {
  if (outer.includes(type)) return false;
  return type.fields.some(
    ({ repeated, kind, message }) => repeated || (kind === "message" && message !== undefined && hasLists(message(), [...outer, type])),
  );
}

function weighScalar(value: unknown): number {
  return OVERHEAD_BYTES + (typeof value === "string" || value instanceof Uint8Array ? value.length : 0);
}

/** A message that is already encoded. */
interface Encoded {
  readonly wireLength?: number;
}

/** Estimates the message's size. May stop counting above `max`. */
export function weigh(type: MessageType<object>, message: object, max: number): number {
  const { wireLength } = message as Encoded;
  if (wireLength !== undefined) return OVERHEAD_BYTES + wireLength;
  let bytes = OVERHEAD_BYTES;
  const all = weightsOf(type);
  for (let i = 0; i < all.length; i += 1) {
    const weights = all[i] as FieldWeights;
    const value = (message as Record<string, unknown>)[weights.field.name];
    if (value === undefined) continue;
    bytes += weighField(weights, value, max - bytes);
    if (bytes > max) break;
  }
  return bytes;
}

/** Estimates a field, including all values of a list. May stop counting above `max`. */
export function weighField(weights: FieldWeights, value: unknown, max: number): number {
  if (!weights.field.repeated) return weights.weigh(value, max);
  let bytes = 0;
  for (const element of value as unknown[]) {
    bytes += weights.weigh(element, max - bytes);
    if (bytes > max) break;
  }
  return bytes;
}
