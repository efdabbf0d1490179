/**
 * The code of the released commit, loaded from a checkout of it. Types are today's: what is used
 * here is promised to stay.
 */
import { execFile, spawnSync } from "node:child_process";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import type * as Disk from "../../../src/base/system/disk.ts";
import type * as Embed from "../../../src/embed/start-etcd.ts";
import type * as Joining from "../../../src/embed/start-in-cluster.ts";
import type { EtcdConfig } from "../../../src/index.ts";
import type * as Peer from "../../../src/net/peer/index.ts";
import { memberConfig } from "../member-config.ts";

export class Released {
  readonly checkout: string;
  readonly startInCluster: typeof Joining.startInCluster;
  readonly #embed: typeof Embed;
  readonly #peer: typeof Peer;
  readonly #disk: typeof Disk;

  private constructor(checkout: string, embed: typeof Embed, peer: typeof Peer, disk: typeof Disk, joining: typeof Joining) {
    this.startInCluster = joining.startInCluster;
    this.checkout = checkout;
    this.#embed = embed;
    this.#peer = peer;
    this.#disk = disk;
  }

  static async load(checkout: string): Promise<Released> {
    const module = <T>(path: string): Promise<T> => import(pathToFileURL(join(checkout, path)).href) as Promise<T>;
    return new Released(
      checkout,
      await module<typeof Embed>("src/embed/start-etcd.ts"),
      await module<typeof Peer>("src/net/peer/index.ts"),
      await module<typeof Disk>("src/base/system/disk.ts"),
      await module<typeof Joining>("src/embed/start-in-cluster.ts"),
    );
  }

  /** An entry point of the built package. */
  built<Module>(entry: string): Promise<Module> {
    return import(pathToFileURL(join(this.checkout, "dist", `${entry}.js`)).href) as Promise<Module>;
  }

  /** An internal module, by its path in the release's `src`. */
  source<Module>(path: string): Promise<Module> {
    return import(pathToFileURL(join(this.checkout, "src", `${path}.ts`)).href) as Promise<Module>;
  }

  network(): Peer.MemoryNetwork {
    return new this.#peer.MemoryNetwork({ clock: systemClock });
  }

  disk(): ReturnType<typeof Disk.systemDisk> {
    return this.#disk.systemDisk();
  }

  /**
   * A member that serves JSON on a port of the system's choice and reaches others, if there are
   * any, within this process.
   */
  async start(name: string, dataDir: string, network: Peer.MemoryNetwork, more: EtcdConfig = {}): Promise<Embed.EtcdServer> {
    return this.#embed.startEtcd({ ...memberConfig(name, dataDir), transport: () => network.transport(), ...more });
  }

  /** One of the built commands, which must succeed; gives what it printed. */
  run(command: "etcdctl" | "etcdutl", ...words: readonly string[]): string {
    const { status, stdout, stderr } = spawnSync(process.execPath, [join(this.checkout, "dist/cli", `${command}.js`), ...words], {
      encoding: "utf8",
      maxBuffer: 1 << 26,
    });
    if (status !== 0) throw new Error(`${command} ${words.join(" ")}: ${stderr}`);
    return stdout;
  }

  /** The same while members of this process go on. */
  async runBeside(command: "etcdctl" | "etcdutl", ...words: readonly string[]): Promise<void> {
    await promisify(execFile)(process.execPath, [join(this.checkout, "dist/cli", `${command}.js`), ...words]);
  }
}

export const systemClock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  timer(ms: number, fn: () => void) {
    const timer = setTimeout(fn, ms);
    return { cancel: () => clearTimeout(timer) };
  },
};
