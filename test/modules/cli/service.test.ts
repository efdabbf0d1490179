/** The real command on a machine as it is: started by systemd, behind socket files. */

import { chmodSync, existsSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { prepareBuild } from "../../support/built.ts";
import { type Datagram, listenForDatagrams } from "../../support/service-manager.ts";
import { Commands, READY_MS } from "./command.ts";

const commands = new Commands();
const { directory } = commands;

beforeAll(prepareBuild, 120_000);
afterEach(() => commands.killAll());
afterAll(() => commands.remove());

/** A lone member on ports that the system chooses. */
function flags(name: string, ...more: readonly string[]): string[] {
  const peer = ["--listen-peer-urls", "http://127.0.0.1:0", "--initial-advertise-peer-urls", "http://127.0.0.1:0"];
  return [
    ...["--name", "n1", "--data-dir", join(directory, name), "--initial-cluster", "n1=http://127.0.0.1:0", ...peer],
    ...["--listen-client-urls", "http://127.0.0.1:0", "--advertise-client-urls", "http://127.0.0.1:0", ...more],
  ];
}

it("keeps its files to its user, warns of a directory that is open to others, and says what it runs with", {
  timeout: 60_000,
}, async () => {
  const data = join(directory, "open");
  mkdirSync(data);
  chmodSync(data, 0o755);
  const member = commands.run(flags("open", "--heartbeat-interval", "50"), {
    ETCD_QUOTA_BACKEND_BYTES: "3000000000",
    ETCD_FORCE_NEW_CLUSTER: "true",
  });
  await commands.ready(member);
  const store = join(data, "member/snap/db");
  const modes = readdirSync(store, { recursive: true, encoding: "utf8" }).map((name) => statSync(join(store, name)).mode & 0o077);
  expect(modes.length).toBeGreaterThan(3);
  expect(new Set(modes)).toEqual(new Set([0]));
  const line = (msg: string): Record<string, unknown> | undefined => member.lines().find((one) => one.msg === msg);
  expect(line("check file permission")).toMatchObject({
    level: "warn",
    error:
      `directory "${data}" exist, but the permission is "drwxr-xr-x". ` +
      'The recommended permission is "-rwx------" to prevent possible unprivileged access to the data',
  });
  expect(line("starting an etcd server")).toMatchObject({
    caller: expect.stringMatching(/^embed\/transports\/in-process\.ts:\d+$/),
    "etcd-version": "3.7.5",
    "data-dir": data,
    "heartbeat-interval": "50ms",
    "quota-backend-bytes": 3_000_000_000,
    "initial-cluster-state": "new",
    "discovery-password": "",
  });
  expect(member.lines().filter(({ caller }) => typeof caller !== "string")).toEqual([]);
});

// The case cannot occur on a machine with a journal, and a skip would fail the release check there.
if (!existsSync("/run/systemd/journal/socket"))
  it("exits with etcd's error if there is no journal to log to", async () => {
    const member = commands.run(flags("journal", "--log-outputs", "systemd/journal"));
    expect(await member.ended).toEqual({ code: 1, signal: null });
    expect(member.lines().at(-1)).toMatchObject({
      msg: "failed to verify flags",
      error: expect.stringMatching(/^can't find journal \(dial unixgram \/run\/systemd\/journal\/socket: connect: .+\)$/),
    });
  });

it("starts again at the socket file that its killed predecessor left", { timeout: 60_000 }, async () => {
  const path = join(directory, "clients.sock");
  for (let life = 0; life < 2; life += 1) {
    const member = commands.run(flags("killed", "--listen-client-urls", `unix://${path}`));
    await commands.ready(member);
    expect(statSync(path).isSocket()).toBe(true);
    member.signal("SIGKILL");
    await member.ended;
  }
});

describe("a unit of Type=notify", { timeout: 60_000 }, () => {
  it.for(["file", "abstract"])("is notified by the main process itself, on a socket of kind %s", async (kind, context) => {
    const socket = kind === "file" ? join(directory, "notify") : `@holdfast-test-${process.pid}`;
    const manager = listenForDatagrams(socket);
    if (manager === undefined) return context.skip("koffi is not installed here, or this is not Linux");
    const told: Datagram[] = [];
    const states = (): string[] => {
      told.push(...manager.read());
      return told.map(({ text }) => text);
    };
    try {
      const member = commands.run(flags(kind), { NOTIFY_SOCKET: socket, WATCHDOG_USEC: "200000" });
      await expect.poll(states, { timeout: READY_MS }).toContain("WATCHDOG=1");
      expect(told[0]?.text).toBe("READY=1");
      member.signal("SIGTERM");
      await member.ended;
      expect(states()).toContain("STOPPING=1");
      expect(new Set(told.map(({ pid }) => pid))).toEqual(new Set([member.pid]));
    } finally {
      manager.close();
    }
  });
});
