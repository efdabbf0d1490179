/**
 * What only a member in a thread does, beyond `member-contract.test.ts`. It uses the built package,
 * because a thread cannot be started from sources.
 */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type * as holdfast from "../../../src/index.ts";
import { IS_FULL } from "../../support/amounts.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { DEFAULT_TIMEOUTS, loopbackUrls, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

type Package = typeof holdfast;
let startEtcd: Package["startEtcd"];
let scratch: string;

beforeAll(async () => {
  prepareBuild();
  const built = (path: string): Promise<unknown> => import(pathToFileURL(join(ROOT, "dist", path)).href);
  ({ startEtcd } = (await built("index.js")) as Package);
  scratch = mkdtempSync(join(tmpdir(), "holdfast-thread-"));
}, 120_000);
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

const ALONE = { thread: true, listenPeerUrls: [], listenClientUrls: [] } as const;

const ELECTION_MS = 1500;

async function failureOf(promise: Promise<unknown>): Promise<Error & { reason?: string }> {
  return promise.then(
    () => new Error("nothing failed"),
    (error: Error) => error,
  );
}

describe("thread: true", () => {
  it("keeps its leadership and its followers while the program blocks", async () => {
    await using cluster = new TestCluster(["m0", "m1", "m2"], { peerUrl: await loopbackUrls(3), starter: () => startEtcd });
    const members = await cluster.startAll(cluster.names, {
      ...DEFAULT_TIMEOUTS,
      thread: true,
      unsafeNoFsync: true,
      electionTimeout: ELECTION_MS,
    });
    const leader = (): holdfast.EtcdServer => members.find(({ isLeader }) => isLeader) as holdfast.EtcdServer;
    await eventually("there is a leader", leader);
    const term = async (): Promise<number> => (await leader().client.put("a", "1")).header.raftTerm;
    // On a machine that stands still itself they may elect somebody now and then. Members that wait
    // for the program do so each time.
    await eventually("the same leads after the program has stood still", async () => {
      const before = [leader().id, await term()];
      // Nobody would wait for longer before an election.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, IS_FULL ? 10_000 : 2.5 * ELECTION_MS);
      expect([leader().id, await term()]).toEqual(before);
      return true;
    });
  });

  it("rejects a locked directory, and the options and properties that cannot cross threads", async () => {
    const dataDir = join(scratch, "locked");
    await using first = await startEtcd({ ...ALONE, dataDir });
    await first.ready;
    expect(await failureOf(startEtcd({ ...ALONE, dataDir }))).toMatchObject({ reason: "data-directory-locked" });
    expect(() => first.server.raftStatus()).toThrow(/in the member's own thread/);
    const clock = { thread: true, random: { next: () => 1 } } as unknown as holdfast.EtcdConfig;
    expect(await failureOf(startEtcd(clock))).toMatchObject({ message: "random cannot be given to a member in a thread of its own" });
  });

  it.each([
    { flags: ["--input-type=module", "--max-old-space-size=512"], NODE_OPTIONS: "" },
    { flags: ["--input-type", "commonjs"], NODE_OPTIONS: "" },
    { flags: [], NODE_OPTIONS: "--input-type=module" },
  ])("starts from `node -e` with %j", async ({ flags, NODE_OPTIONS }) => {
    const source = `import("holdfast").then(async ({ startEtcd }) => {
      const member = await startEtcd(${JSON.stringify({ ...ALONE, inMemory: true })});
      await member.client.put("a", "stored");
      console.log((await member.client.get("a")).value);
      await member.close();
    })`;
    const options = { cwd: ROOT, env: { ...process.env, NODE_OPTIONS }, timeout: 60_000 };
    expect((await promisify(execFile)(process.execPath, [...flags, "-e", source], options)).stdout).toBe("stored\n");
  });
});
