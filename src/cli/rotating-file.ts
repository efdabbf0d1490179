/**
 * A rotating log file, as in etcd. When full, `etcd.log` is renamed to
 * `etcd-2026-01-02T03-04-05.678.log`. The oldest such files are deleted, and the rest optionally
 * compressed. Writes are synchronous, so that the last lines before an exit are not lost.
 */

import { closeSync, createReadStream, createWriteStream, fstatSync, openSync, readdirSync, renameSync, rmSync, writeSync } from "node:fs";
import { basename, dirname, extname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { logDrops } from "../base/system/log-drops.ts";
import type { LogRotation } from "../config/index.ts";

const DAY_MS = 86_400_000;
const MODE = 0o600;

export class RotatingFile {
  readonly #path: string;
  readonly #rotation: LogRotation;
  readonly #wallMs: () => number;
  #fd: number;
  #bytes: number;
  /** The cleanup of rotated files. Never rejects. */
  #tidying: Promise<void> = Promise.resolve();

  /** Appends to an existing file. @throws the system's error if it cannot be opened */
  constructor(path: string, rotation: LogRotation, wallMs: () => number) {
    this.#path = path;
    this.#rotation = rotation;
    this.#wallMs = wallMs;
    this.#fd = openSync(path, "a", MODE);
    this.#bytes = fstatSync(this.#fd).size;
  }

  /** Counts lines that could not be written. A full disk must not stop the server. */
  lost = 0;

  /** Never throws. */
  write(text: string): void {
    const bytes = Buffer.from(text);
    if (this.#bytes > 0 && this.#bytes + bytes.length > this.#rotation.maxBytes) this.#rotate();
    try {
      for (let done = 0; done < bytes.length;) done += writeSync(this.#fd, bytes, done);
      this.#bytes += bytes.length;
    } catch {
      this.lost += 1;
      logDrops.lines += 1;
    }
  }

  /** Resolves when no file is being compressed or removed. */
  settled(): Promise<void> {
    return this.#tidying;
  }

  #rotate(): void {
    try {
      renameSync(this.#path, this.#backupPath());
      const fd = openSync(this.#path, "a", MODE);
      closeSync(this.#fd);
      this.#fd = fd;
      this.#bytes = fstatSync(fd).size;
    } catch {
      // The next line tries again; until then the file grows.
      return;
    }
    this.#tidying = this.#tidying.then(() => this.#tidy()).catch(() => undefined);
  }

  #backupPath(): string {
    const now = new Date(this.#wallMs());
    const shown = this.#rotation.localTime ? new Date(now.getTime() - now.getTimezoneOffset() * 60_000) : now;
    const extension = extname(this.#path);
    const stamp = shown.toISOString().slice(0, -1).replaceAll(":", "-");
    return join(dirname(this.#path), `${basename(this.#path, extension)}-${stamp}${extension}`);
  }

  async #tidy(): Promise<void> {
    const { backupsMax, daysMax, compress } = this.#rotation;
    const directory = dirname(this.#path);
    const extension = extname(this.#path);
    const prefix = `${basename(this.#path, extension)}-`;
    const oldest = this.#wallMs() - daysMax * DAY_MS;
    const backups = readdirSync(directory)
      .map((name) => ({ name, stampMs: stampOf(name, prefix, extension) }))
      .filter((one): one is { name: string; stampMs: number } => one.stampMs !== undefined)
      .sort((a, b) => b.stampMs - a.stampMs);
    for (const [at, { name, stampMs }] of backups.entries()) {
      const path = join(directory, name);
      if ((backupsMax > 0 && at >= backupsMax) || (daysMax > 0 && stampMs < oldest)) rmSync(path, { force: true });
      else if (compress && !name.endsWith(".gz")) {
        await pipeline(createReadStream(path), createGzip(), createWriteStream(`${path}.gz`, { mode: MODE }));
        rmSync(path, { force: true });
      }
    }
  }
}

/** The rotation time in a file's name; undefined for any other file. */
function stampOf(name: string, prefix: string, extension: string): number | undefined {
  const plain = name.endsWith(".gz") ? name.slice(0, -3) : name;
  if (!plain.startsWith(prefix) || !plain.endsWith(extension)) return undefined;
  const parts = /^(\d{4}-\d\d-\d\dT)(\d\d)-(\d\d)-(\d\d\.\d{3})$/.exec(plain.slice(prefix.length, plain.length - extension.length));
  return parts === null ? undefined : Date.parse(`${parts[1]}${parts[2]}:${parts[3]}:${parts[4]}Z`);
}
