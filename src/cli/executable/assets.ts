/** What the executable carries beside its code. */
import { getRawAsset } from "node:sea";

/**
 * Not a copy: part of the program's own memory, which cannot be written. @throws for a name that it
 * does not have
 */
export function asset(name: string): Uint8Array {
  return new Uint8Array(getRawAsset(name) as ArrayBuffer);
}

/** Of text in ASCII, as all code is that the build puts in. */
export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1");
}
