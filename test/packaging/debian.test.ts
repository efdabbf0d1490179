/**
 * The Debian package in a Debian without Node: installed by `apt`, started as its unit says, used
 * by `etcdctl`, upgraded over data of the released commit, removed, purged. The root is made by
 * `mmdebstrap`, or is the archive that HOLDFAST_DEBIAN_ROOT names.
 */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { startEtcd } from "../../src/embed/start-etcd.ts";
import { unpackFiles } from "../released/packed-files.ts";
import { sampleOf } from "../released/samples.ts";
import { ROOT } from "../support/built.ts";
import { freePorts } from "../support/free-ports.ts";
import { listenForDatagrams } from "../support/service-manager.ts";
import { eventually } from "../support/waiting.ts";

const root = mkdtempSync(join(tmpdir(), "holdfast-debian-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** In a namespace of its own, so that nothing stays mounted or running. */
const INSIDE =
  'mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && exec chroot "$0" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"';
const words = (command: readonly string[]): string[] => ["-mpf", "--kill-child", "sh", "-c", INSIDE, root, ...command];
const inside = (...command: readonly string[]): string =>
  execFileSync("unshare", words(command), { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });

it("the Debian package installs, serves, opens older data, and prompts before deleting it", { timeout: 900_000 }, async (context) => {
  const folder = join(ROOT, "release");
  const name = existsSync(folder) ? readdirSync(folder).find((file) => file.endsWith("_amd64.deb")) : undefined;
  context.skip(process.env.HOLDFAST_RELEASE !== "1" || name === undefined, "there is no package: npm run release makes it");
  const made = process.env.HOLDFAST_DEBIAN_ROOT;
  context.skip(process.getuid?.() !== 0, "only root can make a root");
  context.skip(made === undefined && spawnSync("mmdebstrap", ["--version"]).status !== 0, "there is no mmdebstrap here");
  if (made === undefined)
    execFileSync("mmdebstrap", ["--variant=apt", "--include=adduser,init-system-helpers,libatomic1", "bookworm", root], {
      stdio: "ignore",
    });
  else execFileSync("tar", ["-xf", made, "-C", root]);
  expect(spawnSync("unshare", words(["which", "node"])).status).not.toBe(0);

  cpSync(join(folder, name as string), join(root, "srv/holdfast.deb"));
  const upgradeFrom = (version: string): string => inside("/var/lib/dpkg/info/holdfast.postinst", "configure", version);
  const install = (...more: readonly string[]): string =>
    inside("DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "-y", ...more, "/srv/holdfast.deb");
  install();
  expect(inside("holdfast", "--version")).toMatch(/^etcd Version: 3\.7/);
  expect(inside("dpkg", "-s", "holdfast")).toMatch(/^Depends: .*libatomic1/m);
  expect(inside("dpkg", "-V", "holdfast")).toBe("");
  // The settings may hold secrets. Earlier packages let every user read them.
  const settingsMode = (): string => inside("stat", "-c%a", "/etc/default/holdfast").trim();
  expect(settingsMode()).toBe("600");
  inside("chmod", "644", "/etc/default/holdfast");
  upgradeFrom("99");
  expect(settingsMode()).toBe("644");
  upgradeFrom("0.4.0");
  expect(settingsMode()).toBe("640");

  // Enabled with default settings, the service would take the ports of a local etcd.
  const wanted = "/etc/systemd/system/multi-user.target.wants";
  const isEnabled = (): boolean => existsSync(join(root, wanted)) && readdirSync(join(root, wanted)).includes("holdfast.service");
  const enable = (): string =>
    inside("sh", "-c", `mkdir -p ${wanted} && ln -s /usr/lib/systemd/system/holdfast.service ${wanted}/holdfast.service`);
  expect(isEnabled()).toBe(false);
  // Earlier packages enabled it. An upgrade undoes that if it was never used.
  enable();
  upgradeFrom("0.3.0");
  expect(isEnabled()).toBe(false);
  // The same if it has run once, and has an empty store.
  const emptyData = join(root, "var/lib/holdfast/default");
  const unused = await startEtcd({ dataDir: emptyData, listenClientUrls: [], listenPeerUrls: [] });
  await unused.ready;
  await unused.close();
  inside("chown", "-R", "holdfast:holdfast", "/var/lib/holdfast");
  enable();
  upgradeFrom("0.3.0");
  expect(isEnabled()).toBe(false);
  rmSync(emptyData, { recursive: true });
  enable();

  // Data of the released commit lie where the service keeps its own, and the package is installed
  // over them.
  const { sample, holds } = sampleOf("lone");
  const data = join(root, "var/lib/holdfast/default");
  mkdirSync(data);
  unpackFiles(sample, data);
  inside("chown", "-R", "holdfast:holdfast", "/var/lib/holdfast");
  install("--reinstall");
  upgradeFrom("0.3.0");
  expect(isEnabled()).toBe(true);

  const unit = readFileSync(join(root, "usr/lib/systemd/system/holdfast.service"), "utf8");
  const valuesOf = (key: string): string[] => [...unit.matchAll(new RegExp(`^${key}=(.*)$`, "gm"))].map(([, value = ""]) => value);
  const port = await freePorts(2);
  const url = `http://127.0.0.1:${port}`;
  const manager = listenForDatagrams(join(root, "run/notify"));
  execFileSync("chmod", ["666", join(root, "run/notify")]);
  const server = spawn(
    "unshare",
    words([
      ...valuesOf("Environment").map((value) => value.replace("%H", "default")),
      ...["NOTIFY_SOCKET=/run/notify", `ETCD_LISTEN_CLIENT_URLS=${url}`, `ETCD_ADVERTISE_CLIENT_URLS=${url}`],
      `ETCD_LISTEN_PEER_URLS=http://127.0.0.1:${port + 1}`,
      ...["setpriv", "--reuid=holdfast", "--regid=holdfast", "--clear-groups", "--no-new-privs", "--bounding-set=-all"],
      ...valuesOf("ExecStart").flatMap((line) => line.replace(" $DAEMON_ARGS", "").split(" ")),
    ]),
    { stdio: ["ignore", "ignore", "pipe"] },
  );
  let log = "";
  server.stderr.on("data", (piece: Buffer) => {
    log += piece.toString();
  });
  const ended = new Promise((resolve) => server.once("exit", resolve));
  try {
    let told = "";
    await eventually(
      () => {
        if (server.exitCode !== null) throw new Error("the server has ended");
        for (const { text } of manager?.read() ?? []) told += text;
        return manager === undefined ? log.includes("ready to serve") : told.includes("READY=1");
      },
      () => `READY=1; the log ends with ${log.slice(-1000)}`,
    );
    const ctl = (...args: readonly string[]): string =>
      inside("holdfastctl", `--endpoints=${url}`, "--command-timeout=1m", "--dial-timeout=1m", ...args);
    const credentials = holds.password === undefined ? [] : [`--user=root:${holds.password}`];
    const status = JSON.parse(ctl(...credentials, "endpoint", "status", "-w", "json")) as [{ Status: { header: { revision: number } } }];
    expect(status[0].Status.header.revision).toBe(Number(holds.data.revision));
    // The sample's store was full for the limit that it had.
    ctl(...credentials, "alarm", "disarm");
    expect(ctl(...credentials, "put", "from", "the package")).toBe("OK\n");
    // As the guide has etcd's programs: by links of their names, or as the first word.
    for (const tool of ["etcdctl", "etcdutl"]) inside("ln", "-s", "/usr/bin/holdfast", `/usr/local/bin/${tool}`);
    expect(inside("/usr/local/bin/etcdctl", `--endpoints=${url}`, ...credentials, "get", "from")).toBe("from\nthe package\n");
    inside("holdfast", "etcdctl", `--endpoints=${url}`, ...credentials, "snapshot", "save", "/srv/backup.db");
    expect(inside("/usr/local/bin/etcdutl", "snapshot", "status", "/srv/backup.db", "-w", "fields")).toContain('"Revision" : ');
  } finally {
    server.kill("SIGKILL");
    await ended;
    manager?.close();
  }

  inside("DEBIAN_FRONTEND=noninteractive", "apt-get", "remove", "-y", "holdfast");
  expect(existsSync(join(data, "member"))).toBe(true);
  inside("DEBIAN_FRONTEND=noninteractive", "dpkg", "--purge", "holdfast");
  expect(existsSync(join(data, "member"))).toBe(true);
  expect(existsSync(join(root, "etc/default/holdfast"))).toBe(false);
  expect(isEnabled()).toBe(false);
  // Asked, and answered with yes.
  install();
  inside("sh", "-c", "echo holdfast holdfast/remove-data boolean true | debconf-set-selections");
  inside("DEBIAN_FRONTEND=noninteractive", "dpkg", "--purge", "holdfast");
  expect(existsSync(join(root, "var/lib/holdfast"))).toBe(false);
  expect(spawnSync("unshare", words(["id", "holdfast"])).status).not.toBe(0);

  // Where the package is gone, the archive, by the words of the guide. systemd itself, which the
  // rest of that command talks to, cannot run here.
  const archive = readdirSync(folder).find((file) => file.endsWith("-linux-x64.tar.gz")) as string;
  cpSync(join(folder, archive), join(root, "srv", archive));
  const [, unpack = ""] = /^sudo (tar -xzf .*) &&$/m.exec(readFileSync(join(ROOT, "docs/operations/install.md"), "utf8")) ?? [];
  expect(unpack).toContain(archive);
  inside("sh", "-c", `cd /srv && ${unpack}`);
  const [started = ""] =
    /(?<=^ExecStart=)\S+/m.exec(readFileSync(join(root, "usr/local/lib/systemd/system/holdfast.service"), "utf8")) ?? [];
  expect(inside(started, "--version")).toMatch(/^etcd Version: 3\.7/);
});
