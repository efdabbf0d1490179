/** Distinguishes recoverable failures (a full disk, no descriptors, a failed read) from others. */
import { EtcdError, GrpcCode } from "../../base/errors.ts";

/**
 * The error that clients receive while the disk is full. No acknowledged write is lost, and no new
 * write is acknowledged.
 */
export class OutOfSpaceError extends EtcdError {
  constructor(options?: { cause?: unknown }) {
    super("out-of-space", GrpcCode.Unavailable, "holdfast: the data directory is out of space; waiting for space", options);
    this.name = "OutOfSpaceError";
  }
}

/** The error that clients receive while the process is out of file descriptors. */
export class OutOfDescriptorsError extends EtcdError {
  constructor(options?: { cause?: unknown }) {
    super(
      "out-of-descriptors",
      GrpcCode.Unavailable,
      "holdfast: the process is out of file descriptors; waiting until some are freed",
      options,
    );
    this.name = "OutOfDescriptorsError";
  }
}

/** The error that clients receive after the disk has failed a read. */
export class UnreadableDiskError extends EtcdError {
  constructor(options?: { cause?: unknown }) {
    super(
      "restarting",
      GrpcCode.Unavailable,
      "holdfast: the disk failed a read; the member is restarting with its data unchanged. If this repeats, replace the disk",
      options,
    );
    this.name = "UnreadableDiskError";
  }
}

/** A resource that a member can wait for before it resumes with the same data. */
export type Shortage = "space" | "descriptors";

export function shortageError(shortage: Shortage, options?: { cause?: unknown }): EtcdError {
  return shortage === "space" ? new OutOfSpaceError(options) : new OutOfDescriptorsError(options);
}

const CODES: Readonly<Record<string, Shortage>> = { ENOSPC: "space", EDQUOT: "space", EMFILE: "descriptors", ENFILE: "descriptors" };
/** LevelDB reports only the error's text, without an errno. */
const TEXTS: readonly (readonly [Shortage, RegExp])[] = [
  ["space", /No space left on device|Disk quota exceeded/],
  ["descriptors", /Too many open files/],
];
const CAUSES_MAX = 10;

/**
 * The shortage that caused an error, if any. A failed fsync never counts: earlier writes may be
 * lost, and the kernel does not report which (test/failure-catalogue.md: BW19).
 */
export function shortageIn(error: unknown): Shortage | undefined {
  let at = error;
  for (let i = 0; i < CAUSES_MAX && Error.isError(at); i++) {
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
