/**
 * Data directories that holdfast makes for etcd: read again by etcd's rules, which is what taking
 * them over does, and, where the binaries are, by etcd itself (etcd.test.ts).
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { migrateMember } from "../../../../src/add-ons/offline/tools/migrate.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { everythingOf, writeAgain } from "../../../support/etcd-contents.ts";
import { failureOf } from "../../client/support.ts";
import { etcdData, start, stateOf, VERSIONS } from "./support.ts";

const NOW = { lockTimeoutMs: 1 };

test("migrate writes complete data for each etcd version, and leaves the source unchanged", async () => {
  const { dataDir } = etcdData(VERSIONS[0] as string);
  const server = await start(dataDir);
  await writeAgain(server.url);
  const seen = await everythingOf(server.url);
  const settings = { dataDir, logger: silentLogger };
  expect((await failureOf(migrateMember({ ...settings, to: "etcd-3.6" }, NOW))).reason).toBe("store-busy");
  await server.close();

  const before = stateOf(dataDir);
  for (const to of ["etcd-3.5", "etcd-3.6", "etcd-3.7"]) {
    const { output, revision } = await migrateMember({ ...settings, to }, NOW);
    expect(output).toBe(`${dataDir}.${to}`);
    expect(revision).toBe(seen.revision);
    expect(Object.keys(stateOf(output)).filter((path) => /\.(wal|snap)$|db$/.test(path))).toHaveLength(3);
    const again = await start(output);
    expect(await everythingOf(again.url)).toEqual(seen);
    await again.close();
  }
  expect(stateOf(dataDir)).toEqual(before);
});

test("migrate rejects an occupied output directory and an unknown version", async () => {
  const { dataDir } = etcdData(VERSIONS[0] as string);
  const migrate = (to: string, outputDir?: string): Promise<{ message: string }> =>
    failureOf(migrateMember({ dataDir, to, outputDir, logger: silentLogger }, NOW));
  expect((await migrate("etcd-3.6")).message).toContain("is a data directory of etcd already");
  await (await start(dataDir)).close();
  expect((await migrate("etcd-3.4")).message).toContain("supported targets are etcd-3.5, etcd-3.6, etcd-3.7");
  const taken = join(dataDir, "../taken");
  mkdirSync(taken);
  writeFileSync(join(taken, "file"), "");
  expect((await migrate("etcd-3.6", taken)).message).toContain("exists already");
});
