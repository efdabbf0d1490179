/** A disk whose fsyncs take a chosen time, which can change while members run. Nothing is durable. */
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync, renameSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { ServerKind } from "../../support/server-process.ts";

const SOURCE = fileURLToPath(new URL("fsync-delay.c", import.meta.url));

export class ModelledDisk implements Disposable {
  readonly #directory = mkdtempDisposableSync(join(tmpdir(), "holdfast-disk-"));
  readonly #library = join(this.#directory.path, "fsync-delay.so");
  readonly #delay = join(this.#directory.path, "delay");

  /** Needs a C compiler. */
  constructor() {
    execFileSync("cc", ["-std=gnu23", "-O2", "-shared", "-fPIC", "-o", this.#library, SOURCE], { stdio: "inherit" });
  }

  usedBy(kind: ServerKind): ServerKind {
    return { ...kind, command: ["env", `LD_PRELOAD=${this.#library}`, `HOLDFAST_FSYNC_DELAY=${this.#delay}`, ...kind.command] };
  }

  setFsyncMs(ms: number): void {
    symlinkSync(String(Math.round(1000 * ms)), `${this.#delay}.next`);
    renameSync(`${this.#delay}.next`, this.#delay);
  }

  [Symbol.dispose](): void {
    this.#directory.remove();
  }
}
