/** Telling what passes, a disk that is full or a process without file descriptors, from a disk that fails, which does not. */
import { EtcdError, GrpcCode } from "../base/errors.ts";

/** What clients are told while there is no space: nothing that was acknowledged is lost, and nothing is acknowledged. */
export class OutOfSpaceError extends EtcdError {
  constructor(options?: { cause?: unknown }) {
    super("out-of-space", GrpcCode.Unavailable, "holdfast: the data directory is out of space; waiting for space", options);
    this.name = "OutOfSpaceError";
  }
}

/** The same while files cannot be opened: the program around the member, or a flood of connections, has taken all descriptors. */
export class OutOfDescriptorsError extends EtcdError {
  constructor(options?: { cause?: unknown }) {
    super("out-of-descriptors", GrpcCode.Unavailable, "holdfast: the process is out of file descriptors; waiting for some", options);
    this.name = "OutOfDescriptorsError";
  }
}

/** What a member can wait for, and then go on from the same data. */
export type Shortage = "space" | "descriptors";

export function shortageError(shortage: Shortage, options?: { cause?: unknown }): EtcdError {
  return shortage === "space" ? new OutOfSpaceError(options) : new OutOfDescriptorsError(options);
}

const CODES: Readonly<Record<string, Shortage>> = { ENOSPC: "space", EDQUOT: "space", EMFILE: "descriptors", ENFILE: "descriptors" };
/** LevelDB tells only the text of the error. */
const TEXTS: readonly (readonly [Shortage, RegExp])[] = [
  ["space", /No space left on device|Disk quota exceeded/],
  ["descriptors", /Too many open files/],
];
const CAUSES_MAX = 10;

/**
 * What was short when the first cause of the error is that something could not be written, or opened, for want of it. Not when a sync said so: then pages that were
 * written before may be lost, and the kernel does not tell which (docs/internals/failure-catalogue.md: BW19).
 */
export function shortageIn(error: unknown): Shortage | undefined {
  let at = error;
  for (let i = 0; i < CAUSES_MAX && at instanceof Error; i++) {
    const { code, syscall, message } = at as Error & { code?: unknown; syscall?: unknown };
    const shortage = typeof code === "string" ? CODES[code] : undefined;
    if (shortage !== undefined) return syscall === "fsync" || syscall === "fdatasync" ? undefined : shortage;
    if (typeof code === "string" && code.startsWith("LEVEL_")) {
      const found = TEXTS.find(([, text]) => text.test(message));
      if (found !== undefined) return found[0];
    }
    at = at.cause;
  }
  return undefined;
}
