/**
 * The image as a container runtime sees it: its layers unpacked, a read-only root, another user,
 * and only the volume to write to.
 */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { ROOT } from "../support/built.ts";
import { freePorts } from "../support/free-ports.ts";
import { eventually } from "../support/waiting.ts";
import { missing, released } from "./release-files.ts";

const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };
const NAME = `holdfast-${version}-oci.tar`;
const USER = "65532";

interface Config {
  readonly config: { readonly User: string; readonly Cmd: readonly string[]; readonly WorkingDir: string; readonly Env: readonly string[] };
}

function whyNot(): string | undefined {
  if (missing(NAME) !== undefined) return missing(NAME);
  const works = spawnSync("bwrap", ["--unshare-user", "--uid", USER, "--ro-bind", "/", "/", "--proc", "/proc", "true"]).status === 0;
  return works ? undefined : "bubblewrap is missing, or may not make containers here";
}

describe("the image", { timeout: 180_000 }, () => {
  let directory: string;
  let config: Config["config"];

  beforeEach(({ skip }) => {
    const reason = whyNot();
    skip(reason !== undefined, reason);
  });
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-image-"));
    if (whyNot() !== undefined) return;
    for (const name of ["layout", "root", "volume"]) mkdirSync(join(directory, name));
    execFileSync("tar", ["-xf", released(NAME), "-C", join(directory, "layout")]);
    const [image] = JSON.parse(readFileSync(join(directory, "layout/manifest.json"), "utf8")) as [{ Config: string; Layers: string[] }];
    for (const layer of image.Layers) execFileSync("tar", ["-xzf", join(directory, "layout", layer), "-C", join(directory, "root")]);
    config = (JSON.parse(readFileSync(join(directory, "layout", image.Config), "utf8")) as Config).config;
    chmodSync(join(directory, "volume"), 0o777);
    // What `mkdtemp` makes is for its owner alone.
    chmodSync(directory, 0o755);
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  /**
   * The arguments of bubblewrap for one program of the image, with the image's own settings and
   * these variables.
   */
  function contained(command: readonly string[], variables: Readonly<Record<string, string>> = {}): string[] {
    const [user, group] = config.User.split(":") as [string, string];
    const own = config.Env.map((line) => line.split("=") as [string, string]);
    return [
      ...["--unshare-user", "--unshare-pid", "--uid", user, "--gid", group, "--die-with-parent", "--clearenv"],
      ...["--ro-bind", join(directory, "root"), "/", "--proc", "/proc", "--dev", "/dev"],
      ...["--bind", join(directory, "volume"), config.WorkingDir, "--chdir", config.WorkingDir],
      ...[...own, ...Object.entries(variables)].flatMap(([name, value]) => ["--setenv", name, value]),
      ...command,
    ];
  }

  it("serves from a read-only root as another user, and reports its health without a shell", async () => {
    const first = await freePorts(2);
    const [client, peer] = [`http://127.0.0.1:${first}`, `http://127.0.0.1:${first + 1}`];
    const settings = {
      ...{ ETCD_LISTEN_CLIENT_URLS: client, ETCD_ADVERTISE_CLIENT_URLS: client, ETCD_LISTEN_PEER_URLS: peer },
      ...{ ETCD_INITIAL_ADVERTISE_PEER_URLS: peer, ETCD_INITIAL_CLUSTER: `default=${peer}` },
    };
    const server = spawn("bwrap", contained(config.Cmd, settings), { stdio: ["ignore", "ignore", "inherit"] });
    const ended = new Promise((resolve) => server.once("exit", resolve));
    try {
      const tool = (...args: string[]): string =>
        execFileSync("bwrap", contained(["/usr/local/bin/etcdctl", ...args], { ETCDCTL_ENDPOINTS: client }), { encoding: "utf8" });
      await eventually(
        "the health command succeeds",
        async () => {
          if (server.exitCode !== null) return "ended";
          return (
            spawnSync("bwrap", contained(["/usr/local/bin/etcdctl", "endpoint", "health"], { ETCDCTL_ENDPOINTS: client })).status === 0
          );
        },
        120_000,
      );
      expect(server.exitCode).toBeNull();
      expect(tool("put", "a", "b")).toBe("OK\n");
      expect(tool("get", "a")).toBe("a\nb\n");
      expect(readdirSync(join(directory, "volume"))).toEqual(["default.etcd"]);
      expect(existsSync(join(directory, "root/bin/sh"))).toBe(false);
    } finally {
      server.kill("SIGKILL");
      await ended;
    }
  });

  it("is a valid OCI layout and Docker archive", ({ skip }) => {
    skip(spawnSync("skopeo", ["--version"]).status !== 0, "there is no skopeo here");
    const [oci, docker] = ["oci-archive", "docker-archive"].map((format) => {
      // It reads and checks every layer.
      const copy = join(directory, format);
      execFileSync("skopeo", ["copy", "--insecure-policy", `${format}:${released(NAME)}`, `dir:${copy}`], { stdio: "ignore" });
      return JSON.parse(execFileSync("skopeo", ["inspect", "--config", `dir:${copy}`], { encoding: "utf8" })) as Config;
    });
    expect(oci?.config.Cmd).toEqual(["/usr/local/bin/etcd"]);
    expect(docker?.config).toEqual(oci?.config);
  });
});
