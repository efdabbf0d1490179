/**
 * Who comes second to a member's directories is refused before anything is written, and a member
 * that has lost them acknowledges nothing more.
 */
import { spawn } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { startEtcd } from "../../../src/index.ts";
import { programOf } from "../../support/built.ts";
import { BusyMember, openElsewhere, quietConfig } from "../../support/busy-member.ts";

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "holdfast-second-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const LOCKED = { reason: "data-directory-locked", name: "DataDirectoryLockedError" };

async function refusedElsewhere(config: ReturnType<typeof quietConfig>): Promise<void> {
  const other = await openElsewhere(config);
  const outcome = await other.outcome;
  await other.end();
  expect(outcome).toBe("data-directory-locked");
}

describe("a second opener of the data directory is rejected, and nothing is lost", () => {
  test("in another process", async () => {
    const member = await BusyMember.start(quietConfig(join(directory, "a")));
    await refusedElsewhere(member.config);
    await member.goesOn();
    expect(await member.missing()).toEqual([]);
  });

  test("in the same process, and then in another one", async () => {
    const member = await BusyMember.start(quietConfig(join(directory, "a")));
    await expect(startEtcd(member.config)).rejects.toMatchObject(LOCKED);
    await refusedElsewhere(member.config);
    await member.goesOn();
    expect(await member.missing()).toEqual([]);
  });

  test("after the process has copied the directory", async () => {
    const member = await BusyMember.start(quietConfig(join(directory, "a")));
    cpSync(join(directory, "a"), join(directory, "copy"), { recursive: true });
    await refusedElsewhere(member.config);
    await member.goesOn();
    expect(await member.missing()).toEqual([]);
  });

  test("after that also for the tools of the released build, which would open the store as a LevelDB database", async () => {
    const member = await BusyMember.start(quietConfig(join(directory, "a")));
    cpSync(join(directory, "a"), join(directory, "copy"), { recursive: true });
    // It writes until it is ended, if it is let in.
    const program = await programOf("test/support/backend-child.ts");
    const tool = spawn(process.execPath, [program.path, join(directory, "a/member/snap/db")], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    const said = await new Promise<string>((resolve) => {
      tool.stdout.once("data", () => resolve("it writes"));
      let errors = "";
      tool.stderr.on("data", (bytes: Buffer) => {
        errors += bytes.toString();
      });
      tool.on("close", () => resolve(errors));
    });
    tool.kill("SIGKILL");
    expect(said).toContain("CURRENT");
    expect(await member.missing()).toEqual([]);
  });

  test("through another path to the directory", async () => {
    const member = await BusyMember.start(quietConfig(join(directory, "a")));
    symlinkSync(join(directory, "a"), join(directory, "link"));
    await expect(startEtcd(quietConfig(join(directory, "link")))).rejects.toMatchObject(LOCKED);
    await refusedElsewhere(quietConfig(`${directory}//link/../a/`));
    expect(await member.missing()).toEqual([]);
  });
});

describe("a second opener that waits for the lock", () => {
  test("serves when the first one has left", async () => {
    const member = await BusyMember.start(quietConfig(join(directory, "a")));
    const second = startEtcd(member.config, { lockTimeoutMs: 60_000 });
    await member.goesOn();
    await member.stop();
    const server = await second;
    await server.ready;
    expect(await server.client.count("", { prefix: true })).toBe(member.acknowledged);
    await server.close();
  });

  test("is rejected at its timeout, and can be aborted earlier", async () => {
    const member = await BusyMember.start(quietConfig(join(directory, "a")));
    await expect(startEtcd(member.config, { lockTimeoutMs: 50 })).rejects.toMatchObject(LOCKED);
    const abort = new AbortController();
    const second = startEtcd(member.config, { lockTimeoutMs: 60_000, signal: abort.signal });
    await member.goesOn();
    abort.abort("changed my mind");
    await expect(second).rejects.toBe("changed my mind");
    expect(await member.missing()).toEqual([]);
  });
});

describe("a second opener of the log directory is rejected, and nothing is lost", () => {
  test("when both members keep their logs apart", async () => {
    const member = await BusyMember.start(quietConfig(join(directory, "a"), { walDir: join(directory, "log") }));
    symlinkSync(join(directory, "log"), join(directory, "link"));
    for (const walDir of ["log", "link"]) {
      await expect(startEtcd(quietConfig(join(directory, "b"), { walDir: join(directory, walDir) }))).rejects.toMatchObject(LOCKED);
    }
    await refusedElsewhere(quietConfig(join(directory, "b"), { walDir: join(directory, "log") }));
    await member.goesOn();
    expect(await member.missing()).toEqual([]);
  });

  test("when it is inside the other member's data directory", async () => {
    const member = await BusyMember.start(quietConfig(join(directory, "a")));
    for (const walDir of ["a/member/wal", "a/member/snap/db", "a/log"]) {
      await expect(startEtcd(quietConfig(join(directory, "b"), { walDir: join(directory, walDir) }))).rejects.toMatchObject(LOCKED);
    }
    await member.goesOn();
    expect(await member.missing()).toEqual([]);
  });
});

describe("a member that has lost its directory lock acknowledges nothing more", () => {
  /** What happens, and where the data are then. */
  const cases: readonly [string, (data: string) => void, string][] = [
    ["the lock was deleted", (data) => rmSync(join(data, "member/lock"), { recursive: true }), "a"],
    ["the lock of the log was deleted", (data) => rmSync(join(data, "member/wal/lock"), { recursive: true }), "a"],
    ["the directory was moved away", (data) => renameSync(data, `${data}-old`), "a-old"],
    [
      "another directory took its place",
      (data) => {
        renameSync(data, `${data}-old`);
        mkdirSync(data);
      },
      "a-old",
    ],
  ];
  test.each(cases)("because %s", async (_what, lose, place) => {
    const data = join(directory, "a");
    const member = await BusyMember.start(quietConfig(data));
    lose(data);
    const { acknowledged } = member;
    await expect(member.server.failed).resolves.toMatchObject({ failure: "storage" });
    expect(member.acknowledged).toBe(acknowledged);
    expect(await member.missing(quietConfig(join(directory, place)))).toEqual([]);
  });

  test("also when it receives no writes", async () => {
    const data = join(directory, "a");
    const server = await startEtcd(quietConfig(data));
    await server.ready;
    renameSync(data, `${data}-old`);
    await expect(server.failed).resolves.toMatchObject({ failure: "storage" });
    await server.close();
    // It has left nothing behind in the place where another one may be.
    expect(existsSync(data)).toBe(false);
  });
});
