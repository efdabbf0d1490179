/** A guest with systemd and container runtimes, which runs shell commands on request. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { bootGuest, type GuestSystem } from "./guest.ts";

const SYSTEM: GuestSystem = {
  // Debian 12 has only Compose 1, which cannot read deploy/compose.yaml.
  suite: "trixie",
  packages: [
    ...["linux-image-cloud-amd64", "systemd", "systemd-sysv", "udev", "dbus", "apt", "sudo", "adduser", "iproute2", "procps", "curl"],
    ...["podman", "crun", "netavark", "aardvark-dns", "nftables", "catatonit", "docker-cli", "docker-compose", "containerd"],
  ],
  init: "#!/bin/sh\nmount /dev/vdb /mnt\nexec sh /mnt/job\n",
};

/** Replaces the network settings that mmdebstrap has copied from the host, and starts systemd. */
const JOB = `
echo guest >/etc/hostname
echo 127.0.0.1 localhost guest >/etc/hosts
: >/etc/resolv.conf
cat >/etc/systemd/system/commands.service <<END
[Unit]
After=multi-user.target
[Service]
User=root
WorkingDirectory=/mnt
ExecStart=/bin/bash /mnt/commands
END
systemctl --quiet add-wants graphical.target commands.service
systemctl --quiet disable containerd.service
systemctl --quiet mask getty.target timers.target
exec /usr/lib/systemd/systemd
`;

/**
 * Serves the second serial port. A request is a line with a time limit and a script. A response is
 * a line with the exit status, stdout and stderr. The texts are in base64.
 */
const COMMANDS = `
exec <>/dev/ttyS1 >&0
stty raw -echo
echo ready
while read -r seconds script; do
  base64 -d <<<"$script" >/run/script
  timeout --kill-after=10 "$seconds" bash -e -o pipefail /run/script </dev/null >/run/stdout 2>/run/stderr
  echo "$? $(base64 -w0 /run/stdout) $(base64 -w0 /run/stderr)"
done
`;

const COMMAND_SECONDS = 600;
const GUEST_MS = 2 * 3_600_000;
const CONSOLE_LINES = 30;

export interface SystemdGuest {
  /** Runs a bash script as root in `/mnt`, one at a time. Returns its stdout, or throws. */
  run(script: string): Promise<string>;
  /** Resolves when QEMU has exited, so that its last message precedes any later output. */
  stop(): Promise<void>;
}

/**
 * `files` maps paths in the guest's `/mnt` to paths on the host. With `countsInstructions`, the
 * clock of a busy guest advances one nanosecond per instruction, so a slow host causes no timeouts.
 */
export async function startSystemdGuest(
  files: Readonly<Record<string, string>>,
  { countsInstructions = false } = {},
): Promise<SystemdGuest> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-serial-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  const path = join(directory, "socket");
  const server = createServer().listen(path).unref();
  const consoleLines: string[] = [];
  const qemu = bootGuest({
    system: SYSTEM,
    cpus: 1,
    timeoutMs: GUEST_MS,
    options: ["-serial", `unix:${path}`, ...(countsInstructions ? ["-icount", "shift=0"] : [])],
    fill: (mnt) => {
      for (const [name, source] of Object.entries(files)) cpSync(source, join(mnt, name), { recursive: true, dereference: true });
      writeFileSync(join(mnt, "job"), JOB);
      writeFileSync(join(mnt, "commands"), COMMANDS);
    },
    onLine: (line) => consoleLines.push(line),
  });
  const closed = once(qemu, "close");
  const ended = closed.then(() => assert.fail(`the guest has ended:\n${consoleLines.slice(-CONSOLE_LINES).join("\n")}`));
  const [socket] = (await Promise.race([once(server, "connection"), ended])) as [Socket];
  const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
  const nextLine = async (): Promise<string> => (await lines.next()).value ?? ended;
  await nextLine();
  return {
    async run(script) {
      socket.write(`${COMMAND_SECONDS} ${Buffer.from(script).toString("base64")}\n`);
      const [status, ...texts] = (await nextLine()).split(" ");
      const [stdout = "", stderr = ""] = texts.map((text) => Buffer.from(text, "base64").toString().trim());
      if (status !== "0") throw new Error(`status ${status} from: ${script}\n${stdout}\n${stderr}`);
      return stdout;
    },
    async stop() {
      qemu.kill();
      await closed;
    },
  };
}
