/** Counts the bytes that holdfast's members allocate outside V8's heap. Noise does not affect that figure. */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { ServerKind } from "../../support/server-process.ts";

const SOURCE = fileURLToPath(new URL("allocations.c", import.meta.url));

export class Allocations {
  readonly #directory: string;
  readonly #library: string;

  /** Builds the library in `directory`, which needs a C compiler. */
  constructor(directory: string) {
    this.#directory = directory;
    this.#library = join(directory, "allocations.so");
    execFileSync("cc", ["-O2", "-shared", "-fPIC", "-o", this.#library, SOURCE], { stdio: "inherit" });
  }

  /** etcd is not counted, because Go does not use `malloc`. */
  counted(kind: ServerKind): ServerKind {
    if (kind.name === "etcd") return kind;
    return { ...kind, command: ["env", `LD_PRELOAD=${this.#library}`, `HOLDFAST_ALLOCATIONS=${this.#directory}`, ...kind.command] };
  }

  /** NaN for a process that is not counted. */
  bytesOf(pid: number): number {
    const file = join(this.#directory, String(pid));
    return existsSync(file) ? Number(readFileSync(file).readBigUInt64LE()) : Number.NaN;
  }
}
