/**
 * A real block device whose reads can stall: ext4 on a loop device, whose image is served through
 * FUSE. Unlike an injected delay, it has the kernel's page cache, readahead and request queue.
 */
import { type ChildProcess, execFileSync, fork, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, truncateSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const IMAGE_BYTES = 512 << 20;

export class StallingDevice implements Disposable {
  readonly path: string;
  readonly #server: ChildProcess;

  /** Mounts it at `path`. Needs root. */
  constructor(path: string) {
    this.path = path;
    const [image, served] = [`${path}.image`, `${path}.served`];
    mkdirSync(path, { recursive: true });
    for (const file of [image, served]) writeFileSync(file, "");
    truncateSync(image, IMAGE_BYTES);
    execFileSync("mkfs.ext4", ["-q", "-b", "4096", "-E", "lazy_itable_init=0", image]);
    const fuse = openSync("/dev/fuse", "r+");
    const stdio = ["ignore", "inherit", "inherit", fuse] as const;
    execFileSync("mount", ["-i", "-t", "fuse", "-o", "fd=3,rootmode=100000,user_id=0,group_id=0", "image", served], { stdio: [...stdio] });
    this.#server = fork(fileURLToPath(new URL("stalling-device-server.ts", import.meta.url)), [image], { stdio: [...stdio, "ipc"] });
    closeSync(fuse);
    try {
      execFileSync("mount", ["-o", "loop,noatime", served, path]);
    } catch (error) {
      this[Symbol.dispose]();
      throw error;
    }
  }

  /** Evicts the store's segments from the page cache. No read completes until the disposal. */
  async stall(): Promise<AsyncDisposable> {
    execFileSync("sync", ["-f", this.path]);
    execFileSync("find", [this.path, "-name", "*.seg", "-exec", "dd", "if={}", "iflag=nocache", "count=0", "status=none", ";"]);
    await this.#setStalled(true);
    return { [Symbol.asyncDispose]: () => this.#setStalled(false) };
  }

  async #setStalled(isStalled: boolean): Promise<void> {
    this.#server.send(isStalled);
    await once(this.#server, "message");
  }

  /** The kernel detaches the loop device when its last user has ended. */
  [Symbol.dispose](): void {
    for (const mounted of [this.path, `${this.path}.served`]) spawnSync("umount", ["-l", mounted]);
    this.#server.kill("SIGKILL");
  }
}
