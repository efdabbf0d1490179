/** Passes recorded pods to the Go client: each value follows its length, as four little-endian bytes. */
import { closeSync, openSync, writevSync } from "node:fs";
import { pod } from "../large/objects/index.ts";

/** Returns the mean size of a value. */
export function writePodFile(path: string, count: number): number {
  const file = openSync(path, "w");
  let bytes = 0;
  for (let number = 0; number < count; number += 1) {
    const { value } = pod(number, 1);
    const length = Buffer.alloc(4);
    length.writeUInt32LE(value.length);
    writevSync(file, [length, value]);
    bytes += value.length;
  }
  closeSync(file);
  return Math.floor(bytes / count);
}
