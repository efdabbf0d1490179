/** A member creates no data that an application's build would delete, and warns of existing data. */
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, afterEach, expect, it, vi } from "vitest";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { joinCluster, startEtcd } from "../../../src/embed/start.ts";

const scratch = mkdtempSync(join(tmpdir(), "holdfast-directory-warnings-"));
const at = (path: string): string => join(scratch, path);

for (const output of ["project/build", "image/.next"]) {
  mkdirSync(at(`${output}/standalone`), { recursive: true });
  for (const file of ["BUILD_ID", "required-server-files.json"]) writeFileSync(at(`${output}/${file}`), "");
}
mkdirSync(at("volume"));
for (const folder of ["nuxt/.output", "other/.output"]) mkdirSync(at(folder), { recursive: true });
writeFileSync(at("nuxt/.output/nitro.json"), "");
symlinkSync(at("volume"), at("project/build/standalone/outward"), "junction");
symlinkSync(at("project/build/standalone"), at("inward"), "junction");

afterEach(() => vi.unstubAllEnvs());
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

async function warningsOf(config: EtcdConfig): Promise<string[]> {
  const warnings: string[] = [];
  const onWarning = (code: string, text: string): void => void warnings.push(`${code}: ${text}`);
  await using server = await startEtcd({ listenClientUrls: [], listenPeerUrls: [], ...config }, { onWarning });
  await server.ready;
  return warnings;
}

it.each([
  ["dataDir", "in .next", { dataDir: at("unbuilt/.next/data") }],
  ["dataDir", "in Nitro's output", { dataDir: at("nuxt/.output/server/data") }],
  ["dataDir", "in .svelte-kit", { dataDir: at("unbuilt/.svelte-kit/data") }],
  ["dataDir", "in a custom distDir", { dataDir: at("project/build/standalone/apps/web/data") }],
  ["dataDir", "behind a link into the output", { dataDir: at("inward/data") }],
  ["walDir", "in the output", { dataDir: at("with-wal"), walDir: at("project/build/standalone/wal") }],
  ["backupUrl", "in the output", { dataDir: at("with-backup"), backupUrl: pathToFileURL(at("project/build/standalone/backup")).href }],
])("rejects a new %s %s", async (setting, _place, config) => {
  const rejection = { reason: "invalid-config", message: expect.stringMatching(`^${setting} .* the next build deletes`) };
  await expect(warningsOf(config)).rejects.toMatchObject(rejection);
  expect(existsSync(config.dataDir)).toBe(false);
});

it.each([
  ["beside the output", { dataDir: at("project/data") }],
  ["in a standalone output that was copied into an image", { dataDir: at("image/data") }],
  ["behind a link out of the output", { dataDir: at("project/build/standalone/outward/data") }],
  ["in another tool's .output", { dataDir: at("other/.output/data") }],
  ["in memory", { dataDir: at("project/build/unused"), inMemory: true }],
])("does not warn of data %s", async (_place, config) => {
  expect(await warningsOf(config)).toEqual([]);
});

it("joinCluster creates no directory in the output, and opens an existing one with a warning", async () => {
  const dataDir = at("project/build/replica");
  await expect(joinCluster({ dataDir })).rejects.toThrow(/^dataDir .* the next build deletes/);
  expect(existsSync(dataDir)).toBe(false);
  mkdirSync(dataDir);
  const codes: string[] = [];
  const replica = await joinCluster({ dataDir }, { onWarning: (code) => void codes.push(code) });
  await replica.close();
  expect(codes).toEqual(["HOLDFAST_BUILD_OUTPUT"]);
});

it("warns of a member that next build starts", async () => {
  vi.stubEnv("NEXT_PHASE", "phase-production-build");
  expect(await warningsOf({ dataDir: at("prerendering") })).toEqual([expect.stringMatching(/^HOLDFAST_BUILD_PHASE: .* dataDir /)]);
});
