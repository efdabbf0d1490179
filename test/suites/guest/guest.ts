/**
 * A QEMU guest built from Debian's packages, for tests that need a kernel of their own. It has no
 * network besides its loopback, and no swap. Building it needs root, `mmdebstrap` and `mke2fs`.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { ROOT } from "../../support/built.ts";

const STATUS_LINE = "guest status: ";
/** The first process. It runs the job from the second disk. */
const INIT = `#!/bin/sh
mount -t cgroup2 none /sys/fs/cgroup
mount /dev/vdb /mnt
ip link set lo up
cd /mnt && PATH=/mnt/bin:/usr/sbin:/usr/bin TMPDIR=/mnt/tmp sh -e job </dev/null 2>&1 | cat
echo o >/proc/sysrq-trigger
sleep 60
`;

export interface GuestSystem {
  /** The Debian release. */
  readonly suite: string;
  readonly packages: readonly string[];
  /** The first process, a script. It must mount `/dev/vdb` on `/mnt`, which holds `job`. */
  readonly init: string;
}

const MINIMAL: GuestSystem = {
  suite: "bookworm",
  packages: ["linux-image-cloud-amd64", "mount", "iproute2", "libstdc++6", "libatomic1"],
  init: INIT,
};

export interface GuestJob {
  /** A shell script. It runs as root in a directory with `files`, and has this Node on its PATH. */
  readonly script: string;
  /** Paths in this checkout. */
  readonly files: readonly string[];
  readonly timeoutMs: number;
  onLine(line: string): void;
}

export interface Boot {
  readonly system: GuestSystem;
  readonly cpus: number;
  readonly timeoutMs: number;
  /** Further options of QEMU. */
  readonly options?: readonly string[];
  /** Writes the files that the guest sees in `/mnt`. */
  fill(directory: string): void;
  /** Receives the guest's console. */
  onLine(line: string): void;
}

/** Returns the directory with the kernel and the root disk, which is kept for later runs. */
function builtGuest({ suite, packages, init }: GuestSystem): string {
  const version = createHash("sha256").update(`${suite}${init}${packages}`).digest("hex").slice(0, 12);
  const built = join(ROOT, ".build", `guest-${version}`);
  if (existsSync(built)) return built;
  mkdirSync(dirname(built), { recursive: true });
  const fresh = mkdtempSync(`${built}-`);
  const root = join(fresh, "root");
  execFileSync("mmdebstrap", ["--quiet", "--variant=essential", `--include=${packages}`, suite, root], { stdio: "inherit" });
  writeFileSync(join(root, "run-job"), init, { mode: 0o755 });
  for (const name of ["vmlinuz", "initrd.img"]) copyFileSync(join(root, name), join(fresh, name));
  makeDisk(root, join(fresh, "root.img"), "6G");
  rmSync(root, { recursive: true });
  renameSync(fresh, built);
  return built;
}

function makeDisk(directory: string, image: string, size: string): void {
  execFileSync("mke2fs", ["-q", "-t", "ext4", "-E", "lazy_itable_init=0,nodiscard", "-d", directory, image, size]);
}

/** Starts QEMU, which ends with this process at the latest. Changes to its disks are discarded. */
export function bootGuest(boot: Boot): ChildProcess {
  const guest = builtGuest(boot.system);
  const work = mkdtempSync(join(tmpdir(), "holdfast-guest-"));
  let qemu: ChildProcess | undefined;
  const cleanUp = (): void => {
    process.off("exit", cleanUp);
    qemu?.kill();
    rmSync(work, { recursive: true, force: true });
  };
  process.on("exit", cleanUp);
  const files = join(work, "files");
  mkdirSync(files);
  boot.fill(files);
  makeDisk(files, join(work, "job.img"), "6G");
  const options = [
    // Emulation is slow, but works everywhere. A nested KVM may open and then never boot.
    // With `erms`, the guest would copy memory with an instruction that is emulated byte by byte.
    // With `cx16`, QEMU 7.2 can corrupt the flags after a `cmpxchg16b`, and the kernel then panics.
    ...["-accel", "tcg", "-cpu", "max,-erms,-cx16", "-smp", `${boot.cpus}`, "-m", "3G"],
    ...["-nodefaults", "-nic", "none", "-display", "none", "-serial", "stdio", "-no-reboot"],
    ...["-kernel", join(guest, "vmlinuz"), "-initrd", join(guest, "initrd.img")],
    ...["-append", "root=/dev/vda rw init=/run-job console=ttyS0 loglevel=4 panic=-1 mitigations=off"],
    ...["-drive", `file=${join(guest, "root.img")},format=raw,if=virtio,snapshot=on`],
    ...["-drive", `file=${join(work, "job.img")},format=raw,if=virtio,cache=unsafe`],
    ...(boot.options ?? []),
  ];
  const started = spawn("qemu-system-x86_64", options, { stdio: ["ignore", "pipe", "inherit"], timeout: boot.timeoutMs });
  createInterface({ input: started.stdout }).on("line", boot.onLine);
  qemu = started.once("close", cleanUp);
  return qemu;
}

/** Runs a job in a guest without a service manager. Returns true if the script has succeeded. */
export async function runInGuest(job: GuestJob): Promise<boolean> {
  let hasSucceeded = false;
  const qemu = bootGuest({
    system: MINIMAL,
    // Node has crashed in a guest with two emulated CPUs.
    cpus: 1,
    timeoutMs: job.timeoutMs,
    // The guest's clock counts instructions, so that no deadline depends on the emulator's speed.
    options: ["-icount", "shift=0"],
    fill: (directory) => {
      for (const name of ["bin", "tmp"]) mkdirSync(join(directory, name));
      execFileSync("cp", ["-a", "--parents", ...job.files, directory], { cwd: ROOT });
      copyFileSync(process.execPath, join(directory, "bin/node"));
      writeFileSync(join(directory, "job"), `${job.script}\necho "${STATUS_LINE}ok"\n`);
    },
    onLine: (line) => {
      if (line.startsWith(STATUS_LINE)) hasSucceeded = true;
      else job.onLine(line);
    },
  });
  await once(qemu, "close");
  return hasSucceeded;
}
