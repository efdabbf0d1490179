/**
 * Serves one image file through FUSE, on descriptor 3. The message `true` holds its reads back, and
 * `false` lets them continue. The numbers and offsets are those of Linux's `fuse.h`.
 */
import { fstatSync, openSync, read, readSync, writeSync } from "node:fs";
import { constants } from "node:os";
import { promisify } from "node:util";

const FUSE_FD = 3;
const Opcode = { getattr: 3, open: 14, read: 15, write: 16, release: 18, fsync: 20, flush: 25, init: 26 } as const;
/** FORGET, INTERRUPT and BATCH_FORGET. */
const WITHOUT_RESPONSE = [2, 36, 42];
const WRITE_BYTES_MAX = 128 << 10;
const FOPEN_DIRECT_IO = 1;

const image = openSync(process.argv[2] as string, "r+");
let stall: Promise<void> | undefined;
let resume = (): void => undefined;
process.on("message", (isStalled) => {
  resume();
  stall = isStalled ? new Promise((resolve) => (resume = resolve)) : undefined;
  process.send?.("done");
});
process.on("disconnect", () => process.kill(process.pid, "SIGKILL"));

/** A struct of zeros, except for these 32-bit fields by their offsets. */
function struct(bytes: number, fields: Record<number, number> = {}): Buffer {
  const buffer = Buffer.alloc(bytes);
  for (const [offset, value] of Object.entries(fields)) buffer.writeInt32LE(value, Number(offset));
  return buffer;
}

/** Undefined for an operation that is not implemented. */
async function respond(opcode: number, body: Buffer): Promise<Buffer | undefined> {
  switch (opcode) {
    case Opcode.init:
      return struct(64, { 0: 7, 4: 31, 20: WRITE_BYTES_MAX });
    case Opcode.getattr:
      return struct(104, { 0: 3600, 16: 1, 24: fstatSync(image).size, 76: 0o100600, 80: 1 });
    case Opcode.open:
      return struct(16, { 8: FOPEN_DIRECT_IO });
    case Opcode.read: {
      await stall;
      const data = Buffer.alloc(body.readUInt32LE(16));
      return data.subarray(0, readSync(image, data, 0, data.length, body.readBigUInt64LE(8)));
    }
    case Opcode.write:
      return struct(8, { 0: writeSync(image, body, 40, body.readUInt32LE(16), Number(body.readBigUInt64LE(8))) });
    case Opcode.release:
    case Opcode.fsync:
    case Opcode.flush:
      return struct(0);
    default:
      return undefined;
  }
}

const request = Buffer.alloc(2 * WRITE_BYTES_MAX);
// The read fails once the file is unmounted.
while (await promisify(read)(FUSE_FD, request, 0, request.length, null).catch(() => undefined)) {
  const opcode = request.readUInt32LE(4);
  if (WITHOUT_RESPONSE.includes(opcode)) continue;
  const body = await respond(opcode, request.subarray(40));
  const header = struct(16, { 0: 16 + (body?.length ?? 0), 4: body === undefined ? -constants.errno.ENOSYS : 0 });
  request.copy(header, 8, 8, 16);
  writeSync(FUSE_FD, Buffer.concat([header, body ?? struct(0)]));
}
