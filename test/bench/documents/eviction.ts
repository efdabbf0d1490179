/** Keeps evicting a server's store from the kernel's page cache. It needs Linux 5.10 and root. */
import { closeSync, openSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { loadKoffi } from "../../../src/base/system/koffi.ts";

const EVERY_MS = 500;
const POSIX_FADV_DONTNEED = 4;
const MADV_PAGEOUT = 21;
const PIDFD_OPEN = 434;
const PROCESS_MADVISE = 440;
/** One call takes less than 2 GiB, and etcd maps ten. */
const ADVISED_BYTES = 1n << 30n;

export class Eviction implements Disposable {
  readonly #libc = loadKoffi().load(null);
  readonly #fadvise = this.#libc.func("int posix_fadvise(int, int64_t, int64_t, int)");
  readonly #syscall = this.#libc.func("long syscall(long, long, const void *, long, long, long)");
  readonly #pid: number;
  readonly #directory: string;
  readonly #timer = setInterval(() => this.#evict(), EVERY_MS);

  constructor(pid: number, dataDirectory: string) {
    this.#pid = pid;
    this.#directory = join(dataDirectory, "member", "snap");
    this.#evict();
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #evict(): void {
    this.#unmap();
    for (const file of readdirSync(this.#directory, { recursive: true, withFileTypes: true })) {
      const fd = file.isFile() ? openIfPresent(join(file.parentPath, file.name)) : undefined;
      if (fd === undefined) continue;
      this.#fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
      closeSync(fd);
    }
  }

  /** `posix_fadvise` skips the pages that a process has mapped, as etcd does with its store. */
  #unmap(): void {
    const pidfd = this.#syscall(PIDFD_OPEN, this.#pid, null, 0, 0, 0);
    const mappings = readFileSync(`/proc/${this.#pid}/maps`, "utf8").split("\n");
    for (const line of mappings.filter((one) => one.includes(this.#directory))) {
      const [from = 0n, to = 0n] = (line.split(" ", 1)[0] ?? "").split("-").map((address) => BigInt(`0x${address}`));
      for (let at = from; at < to; at += ADVISED_BYTES) {
        const range = BigUint64Array.of(at, to - at < ADVISED_BYTES ? to - at : ADVISED_BYTES);
        if (this.#syscall(PROCESS_MADVISE, pidfd, range, 1, MADV_PAGEOUT, 0) < 0)
          throw new Error("cannot evict a mapped file; run as root");
      }
    }
    closeSync(pidfd);
  }
}

/** A merge may have deleted the file. */
function openIfPresent(path: string): number | undefined {
  try {
    return openSync(path, "r");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/** The bytes that a process has read from its disks so far. */
export function diskReadBytes(pid: number): number {
  return Number(/^read_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);
}
