/**
 * A control-plane host: a network and mount namespace with its own /etc, /var/lib and
 * /usr/local/bin.
 */
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

const COMMAND_MS = 30 * 60_000;

/** Connects the hosts and this process. */
export function makeNetwork(): void {
  execFileSync("sh", [
    "-ec",
    "ip link set lo up; ip link add name lan type bridge; ip addr add 10.77.0.254/24 dev lan; ip link set lan up",
  ]);
}

export class Host {
  readonly name: string;
  readonly address: string;
  /** Holds the host's files and logs. */
  readonly directory: string;
  readonly #pid: number;
  readonly #path: string;

  private constructor(number: number, directory: string, pid: number, path: string) {
    this.name = `node${number}`;
    this.address = `10.77.0.${number}`;
    this.directory = directory;
    this.#pid = pid;
    this.#path = path;
  }

  /** `tools`: the directory with Kubernetes' programs. /var/lib/etcd is a mount point. */
  static async create(number: number, parent: string, tools: string): Promise<Host> {
    const directory = join(parent, `node${number}`);
    for (const name of ["etc", "etc-work", "bin", "lib/etcd", "disk/lost+found", "home"])
      mkdirSync(join(directory, name), { recursive: true });
    const mounts = `
      mount -t overlay overlay -o lowerdir=/etc,upperdir=etc,workdir=etc-work /etc
      mount --bind bin /usr/local/bin
      mount --bind lib /var/lib
      mount --bind disk /var/lib/etcd
      chmod 700 disk
      echo mounted
      exec cat`;
    const holder = spawn("unshare", ["--net", "--mount", "sh", "-ec", mounts], { cwd: directory, stdio: ["pipe", "pipe", "inherit"] });
    await Promise.race([once(holder.stdout, "data"), once(holder, "exit")]);
    if (holder.pid === undefined || holder.exitCode !== null) throw new Error("cannot create a namespace with an overlay mount");
    execFileSync("sh", [
      "-ec",
      `ip link add name to${number} type veth peer name eth0 netns ${holder.pid}; ip link set to${number} master lan up`,
    ]);
    const host = new Host(number, directory, holder.pid, `/usr/local/bin:${tools}:/usr/sbin:/usr/bin:/sbin:/bin`);
    await host.run(`ip link set lo up; ip addr add ${host.address}/24 dev eth0; ip link set eth0 up; ip route add default via 10.77.0.254`);
    return host;
  }

  /** The arguments of `nsenter` that run a command on this host. */
  enter(command: readonly string[]): string[] {
    const home = join(this.directory, "home");
    return [`--target=${this.#pid}`, "--net", "--mount", "env", "-i", "-C", home, `PATH=${this.#path}`, `HOME=${home}`, ...command];
  }

  /** Returns what the script prints. Rejects if one of its commands fails. */
  async run(script: string): Promise<string> {
    const options = { timeout: COMMAND_MS, maxBuffer: 1 << 28 };
    const { stdout } = await promisify(execFile)("nsenter", this.enter(["bash", "-ec", script]), options);
    return stdout;
  }

  /** A path on the host, as this process reaches it. */
  file(path: string): string {
    return `/proc/${this.#pid}/root${path}`;
  }

  read(path: string): string {
    return readFileSync(this.file(path), "utf8");
  }

  installScript(name: string, script: string): void {
    writeFileSync(this.file(`/usr/local/bin/${name}`), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
}
