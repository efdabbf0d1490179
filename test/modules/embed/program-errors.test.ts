/** What an embedding program reads when it has made a mistake. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { withOptionNames } from "../../../src/config/option-names.ts";
import { attach, ConfigError, type EtcdConfig, startEtcd } from "../../../src/index.ts";
import { faultRun, startTestCluster, startTestEtcd } from "../../../src/testing/index.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";

const CLOSED: EtcdConfig = { listenClientUrls: [], listenPeerUrls: [] };
const MEMORY: EtcdConfig = { ...CLOSED, inMemory: true };

function failureOf(promise: Promise<unknown>): Promise<Error> {
  return promise.then(
    () => expect.unreachable(),
    (error: Error) => error,
  );
}

describe("errors name options instead of flags", () => {
  it("in the configuration", async () => {
    const error = await failureOf(startEtcd({ ...MEMORY, electionTimeout: 1, maxTxnOps: "many" as never }));
    expect(error).toBeInstanceOf(ConfigError);
    expect((error as ConfigError).problems).toEqual([
      { setting: "max-txn-ops", message: expect.stringContaining('invalid value "many" for maxTxnOps') },
      { setting: "election-timeout", message: "electionTimeout[1ms] should be at least as 5 times as heartbeatInterval[100ms]" },
    ]);
  });

  it("when the data does not match the configuration", async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "holdfast-errors-"));
    onTestFinished(() => rmSync(dataDir, { recursive: true }));
    const first = await startEtcd({ ...CLOSED, dataDir });
    await first.ready;
    await first.close();
    const error = await failureOf(startEtcd({ ...CLOSED, dataDir, walDir: join(dataDir, "elsewhere") }));
    expect(error.message).toContain("set walDir");
    expect(error.stack).toContain(error.message);
  });

  it.each([
    ["start it with --initial-cluster-state existing", 'start it with initialClusterState: "existing"'],
    ["both --discovery-token and --discovery-endpoints must be set", "both discoveryToken and discoveryEndpoints must be set"],
    ["--logger=capnslog, --no-such-flag, /a/--name", "loggerKind=capnslog, --no-such-flag, /a/--name"],
    ["If etcd ran with --wal-dir, pass the same --wal-dir.", "If etcd ran with --wal-dir, pass the same walDir."],
    ["Start etcd 3.5 with --enable-v2 --snapshot-count 1, and stop it", "Start etcd 3.5 with --enable-v2 --snapshot-count 1, and stop it"],
    ["run `etcd --data-dir d`, without --wal-dir", "run `etcd --data-dir d`, without walDir"],
    [
      "run holdfastutl salvage a.db --data-dir d.etcd --wal-dir w; set --name",
      "run holdfastutl salvage a.db --data-dir d.etcd --wal-dir w; set name",
    ],
  ])("but not in commands: %s", (message, expected) => {
    expect(withOptionNames(message)).toBe(expected);
  });
});

it("no built file has a line so long that it would hide an uncaught error", async () => {
  await prepareBuild();
  const files = readdirSync(join(ROOT, "dist"), { recursive: true, encoding: "utf8" }).filter((name) => /^(?!console).*\.c?js$/.test(name));
  expect(files.length).toBeGreaterThan(10);
  expect(
    files.filter((name) =>
      readFileSync(join(ROOT, "dist", name), "utf8")
        .split("\n")
        // A list of imports or exports throws nothing.
        .some((line) => line.length > 2000 && !/^(import|export) \{[\w, ]+\} from "[^"]+";$/.test(line)),
    ),
  ).toEqual([]);
});

describe("unknown options", () => {
  it("are rejected in the configuration, with advice", async () => {
    await expect(startEtcd({ datadir: "a" } as EtcdConfig)).rejects.toThrow('unknown setting "datadir" (did you mean dataDir?)');
    await expect(startEtcd({ readyTimeoutMs: 1 } as EtcdConfig)).rejects.toThrow("belongs in the second argument");
  });

  const body = async (): Promise<void> => undefined;
  it.each<[string, () => Promise<unknown>]>([
    ["startEtcd has no option readyTimeout; did you mean readyTimeoutMs?", () => startEtcd(MEMORY, { readyTimeout: 1 } as object)],
    ["startEtcd has no option dataDir; pass it in the first argument", () => startEtcd(MEMORY, { dataDir: "a" } as object)],
    ['thread must be true or false, not "no"', () => startEtcd({ ...MEMORY, thread: "no" as never })],
    ["onStatus has no effect when thread is true", () => startEtcd({ ...MEMORY, thread: true }, { onStatus: body })],
    ["attach has no option wait; did you mean waitMs?", () => attach({ wait: 1 } as object)],
    ["has no option maxTxnOps; pass it as { config: { maxTxnOps } }", () => startTestEtcd({ maxTxnOps: 1 } as object)],
    ["startTestCluster has no option members; valid options are size, ", () => startTestCluster({ members: 1 } as object)],
    ["faultRun has no option duration; did you mean durationMs?", () => faultRun({ seed: 1, body, ...{ duration: 1 } })],
    ['a fault must be one of "kill", ', () => faultRun({ seed: 1, body, faults: ["crash" as never] })],
  ])("are rejected elsewhere: %s", async (message, start) => {
    await expect(start()).rejects.toMatchObject({ reason: "invalid-use", message: expect.stringContaining(message) });
  });
});
