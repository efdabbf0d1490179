/** DER as a tree, so that one value can be damaged while the lengths around it stay right. */
import { der } from "../der.ts";
import type { Choices } from "./choices.ts";

export interface Value {
  tag: number;
  content: Buffer | Value[];
  /** Never damaged: its bytes differ from run to run. */
  readonly fixed?: boolean;
  /** Replaces the encoding. */
  rewrite?: (encoded: Buffer) => Buffer;
}

export const nested = (tag: number, ...content: Value[]): Value => ({ tag, content });
export const sequence = (...content: Value[]): Value => nested(0x30, ...content);
export const hex = (tag: number, digits: string): Value => ({ tag, content: Buffer.from(digits, "hex") });
export const text = (tag: number, characters: string): Value => ({ tag, content: Buffer.from(characters, "latin1") });

/** Arcs may have any size. */
export function oid(dotted: string): Value {
  const [first = 0n, second = 0n, ...rest] = dotted.split(".").map(BigInt);
  const bytes = [first * 40n + second, ...rest].flatMap((arc) => {
    const digits = [Number(arc & 0x7fn)];
    for (let left = arc >> 7n; left > 0n; left >>= 7n) digits.unshift(Number(left & 0x7fn) | 0x80);
    return digits;
  });
  return { tag: 0x06, content: Buffer.from(bytes) };
}

export function encode({ tag, content, rewrite }: Value): Buffer {
  const encoded = der(tag, ...(Array.isArray(content) ? content.map(encode) : [content]));
  return rewrite?.(encoded) ?? encoded;
}

function valuesIn(value: Value): Value[] {
  if (value.fixed) return [];
  return [value, ...(Array.isArray(value.content) ? value.content.flatMap(valuesIn) : [])];
}

const TAGS = [0x01, 0x02, 0x04, 0x05, 0x06, 0x0c, 0x13, 0x16, 0x1f, 0x30, 0x31, 0x80, 0x81, 0x82, 0x86, 0xa0, 0xa1, 0xa2];

/** Changes one value below `root`. */
export function damage(root: Value, choose: Choices): void {
  const value = choose.of(valuesIn(root).slice(1));
  const { content } = value;
  const changes: (() => void)[] = [
    () => Object.assign(value, { tag: choose.of(TAGS) }),
    () => Object.assign(value, { content: [] }),
    () => Object.assign(value, { rewrite: () => Buffer.alloc(0) }),
    () => Object.assign(value, { rewrite: (bytes: Buffer) => Buffer.concat([bytes, bytes]) }),
    () => Object.assign(value, { rewrite: (bytes: Buffer) => bytes.subarray(0, -1) }),
    () => Object.assign(value, { rewrite: withLongLength }),
  ];
  if (Array.isArray(content)) {
    changes.push(
      () => content.push(hex(0x05, "")),
      () => content.reverse(),
    );
  } else {
    const byte = choose.of([0x00, 0x01, 0x20, 0x2e, 0x7f, 0x80, 0xff]);
    changes.push(
      () => Object.assign(value, { content: Buffer.concat([Buffer.of(byte), content]) }),
      () => Object.assign(value, { content: Buffer.concat([content, Buffer.of(byte)]) }),
      () => content.set(content.length > 0 ? [byte] : [], choose.below(content.length || 1)),
    );
  }
  choose.of(changes)();
}

/** Valid BER, but not DER. */
function withLongLength(bytes: Buffer): Buffer {
  const [tag = 0, length = 0] = bytes;
  return Buffer.concat([length < 0x80 ? Buffer.of(tag, 0x81, length) : Buffer.of(tag, length + 1, 0), bytes.subarray(2)]);
}
