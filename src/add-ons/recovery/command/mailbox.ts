/**
 * The files through which `holdfastutl recover` calls a running replica. The command writes a
 * request, and the replica removes it and writes responses with the same ID.
 */
import { utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import type { Disk } from "../../../base/disk.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { recoveryDirectory } from "../../../server/config/directories.ts";
import { readSnapshotFile, WalCorruptError, writeSnapshotFile } from "../../../storage/wal/index.ts";
import type { Target } from "../../continuous-backup/restore/plan.ts";

export interface RecoveryWish {
  readonly from:
    | { readonly kind: "newest" }
    | { readonly kind: "point"; readonly target: Target; readonly timeline: string | undefined }
    /** The command has copied it to {@link uploadPath}. */
    | { readonly kind: "file" };
  readonly withoutBackup: boolean;
  /** The cluster record may be that of another service. */
  readonly takesOver?: boolean;
}

export type Request =
  | { readonly kind: "preview"; readonly wish: RecoveryWish }
  /** Only the process that gave out the ticket accepts it, so a forgotten request does nothing. */
  | { readonly kind: "confirm"; readonly ticket: string }
  | { readonly kind: "status" };

export type Response =
  | { readonly kind: "progress" | "failed"; readonly text: string }
  | { readonly kind: "preview"; readonly lines: readonly string[]; readonly ticket: string }
  | { readonly kind: "claimed"; readonly cluster: string }
  | {
      readonly kind: "status";
      readonly serving: { readonly cluster: string; readonly number: number; readonly revision: number } | undefined;
    };

export interface Messages {
  readonly request: Request & { readonly id: string };
  readonly response: Response & { readonly id: string };
}

export class RecoveryRejectedError extends EtcdError {
  constructor(message: string) {
    super("recovery-rejected", GrpcCode.FailedPrecondition, message);
    this.name = "RecoveryRejectedError";
  }
}

export function uploadPath(dataDirectory: string): string {
  return `${recoveryDirectory(dataDirectory)}/upload`;
}

export class Mailbox {
  readonly #disk: Disk;
  readonly #directory: string;

  constructor(disk: Disk, dataDirectory: string) {
    this.#disk = disk;
    this.#directory = recoveryDirectory(dataDirectory);
  }

  write<Name extends keyof Messages>(name: Name, message: Messages[Name]): Promise<void> {
    return writeSnapshotFile(this.#disk, this.#directory, name, utf8Bytes(JSON.stringify(message)));
  }

  /** Undefined if the file is missing or damaged. */
  async read<Name extends keyof Messages>(name: Name): Promise<Messages[Name] | undefined> {
    try {
      const bytes = await readSnapshotFile(this.#disk, this.#directory, name);
      return bytes && JSON.parse(utf8Text(bytes));
    } catch (error) {
      if (error instanceof WalCorruptError || (error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
      throw error;
    }
  }

  remove(name: keyof Messages): Promise<void> {
    return this.#disk.remove(`${this.#directory}/${name}`);
  }
}
