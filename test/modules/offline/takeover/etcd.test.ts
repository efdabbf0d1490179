/**
 * There and back with real etcds of all versions, with processes that are killed.
 * HOLDFAST_ETCD_VERSIONS names a directory with `3.5/etcd`, `3.6/etcd` and `3.7/etcd`; where it is
 * not set these tests skip and say so.
 */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, test } from "vitest";
import { migrateMember } from "../../../../src/add-ons/offline/tools/migrate.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { systemDisk } from "../../../../src/base/system/disk.ts";
import { findEtcdFiles } from "../../../../src/storage/etcd-compat/files/index.ts";
import { amount } from "../../../support/amounts.ts";
import { prepareBuild, SERVER } from "../../../support/built.ts";
import { connect, everythingOf, ROOT_USER, writeAgain } from "../../../support/etcd-contents.ts";
import { killedEtcd, type LoneMember, launch, run } from "../../../support/lone-member.ts";
import { etcdKind, holdfastKind, type ServerKind } from "../../../support/server-process.ts";
import { sleep } from "../../../support/waiting.ts";
import { scratch, VERSIONS } from "./support.ts";

const BINARIES = process.env.HOLDFAST_ETCD_VERSIONS;
const MISSING = "HOLDFAST_ETCD_VERSIONS does not name a directory with the versions of etcd";
const TEST_MS = 1_200_000;
const HOLDFAST = holdfastKind(SERVER);

function etcd(version: string): ServerKind {
  return etcdKind(join(BINARIES ?? "", version, "etcd"));
}

function on(kind: ServerKind, dataDir: string): Promise<LoneMember> {
  return run({ kind, dataDir, login: ROOT_USER });
}

describe("with etcd itself", () => {
  beforeAll(() => {
    if (BINARIES !== undefined) prepareBuild();
  }, TEST_MS);

  test.for(VERSIONS)("etcd %s, holdfast, and each version of etcd see the same", { timeout: TEST_MS }, async (version, context) => {
    if (BINARIES === undefined) return context.skip(MISSING);
    let dataDir = join(scratch(), "data");
    await killedEtcd({ kind: etcd(version), dataDir, keys: amount(10_000) });
    const copy = `${dataDir}.copy`;
    cpSync(dataDir, copy, { recursive: true });
    const reference = await on(etcd(version), copy);
    let seen = await everythingOf(reference.url);
    await reference.process.stop();
    for (const [round, to] of VERSIONS.entries()) {
      const here = await on(HOLDFAST, dataDir);
      expect(await everythingOf(here.url)).toEqual(seen);
      if (round === 0) await writeAgain(here.url);
      await change(here.url, `holdfast ${round}`);
      seen = await everythingOf(here.url);
      await here.process.kill();
      dataDir = (await migrateMember({ dataDir, to: `etcd-${to}`, logger: silentLogger }, { lockTimeoutMs: 10_000 })).output;
      const there = await on(etcd(to), dataDir);
      expect(await everythingOf(there.url)).toEqual(seen);
      await change(there.url, `etcd ${round}`);
      seen = await everythingOf(there.url);
      await there.process.kill();
    }
  });

  test("holdfast is killed while it takes over, and etcd or holdfast continues", { timeout: TEST_MS }, async (context) => {
    if (BINARIES === undefined) return context.skip(MISSING);
    const version = VERSIONS.at(-1) as string;
    const original = join(scratch(), "data");
    await killedEtcd({ kind: etcd(version), dataDir: original, keys: amount(10_000) });
    const reference = `${original}.reference`;
    cpSync(original, reference, { recursive: true });
    const first = await on(etcd(version), reference);
    const seen = await everythingOf(first.url);
    await first.process.stop();
    for (let n = 0; n < amount(60); n += 1) {
      const dataDir = `${original}.${n}`;
      cpSync(original, dataDir, { recursive: true });
      const killed = await launch({ kind: HOLDFAST, dataDir });
      while (killed.process.ending === undefined && !killed.process.output().includes("taking over the data of etcd")) await sleep(1);
      await sleep(n * 20);
      await killed.process.kill();
      // Where holdfast had got to the end, etcd rejects the directory, and has its own beside it.
      if (n % 2 === 0) {
        const there = await on(etcd(version), await whereEtcdIs(dataDir));
        expect(await everythingOf(there.url)).toEqual(seen);
        await there.process.stop();
      }
      const here = await on(HOLDFAST, dataDir);
      expect(await everythingOf(here.url)).toEqual(seen);
      await here.process.stop();
    }
  });
});

/** In place, or set aside. */
async function whereEtcdIs(dataDir: string): Promise<string> {
  for (const location of ["", "member/etcd-1", "member/taking-over/etcd-1"]) {
    const data = join(dataDir, location);
    const found = await findEtcdFiles(systemDisk(), { snap: join(data, "member/snap"), wal: join(data, "member/wal") });
    if (found.database) return data;
  }
  throw new Error("etcd's database is nowhere");
}

async function change(url: string, value: string): Promise<void> {
  await using client = connect(url, ROOT_USER);
  for (let i = 0; i < 5; i += 1) await client.put(`changed ${i}`, value);
  await client.delete("changed 3");
}
