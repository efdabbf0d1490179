import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { Program } from "../../support/program.ts";

let directory: string;
beforeAll(() => {
  prepareBuild();
  directory = mkdtempSync(join(tmpdir(), "holdfast-cluster-"));
}, 120_000);
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Runs the command to its end. With `text`, sends SIGTERM once the command has printed it. */
async function run(words: readonly string[], text?: string): Promise<{ said: string; status: number | null }> {
  const command = new Program([process.execPath, SERVER, "cluster", ...words], { cwd: directory });
  if (text !== undefined) await command.prints(text).finally(() => command.signal("SIGTERM"));
  const { code } = await command.ended;
  return { said: command.stderr, status: code };
}

it("holdfast cluster runs three members in the working directory, and stops them", async () => {
  const port = await freePorts(6);
  const members = [0, 1, 2].map((i) => ({
    name: `m${i}`,
    clientUrl: `http://127.0.0.1:${port + 2 * i}`,
    peerUrl: `http://127.0.0.1:${port + 2 * i + 1}`,
    dataDir: `data/m${i}`,
  }));
  writeFileSync(join(directory, "cluster.config.json"), JSON.stringify({ token: "test", members }));
  const { said, status } = await run(["--unsafe-no-fsync"], "all 3 members are ready");
  expect(said).toContain("cluster: stopped");
  expect(status).toBe(0);
});

it("--help deletes nothing, even with --fresh", async () => {
  const member = { name: "kept", dataDir: "kept", clientUrl: "http://127.0.0.1:1", peerUrl: "http://127.0.0.1:2" };
  writeFileSync(join(directory, "cluster.config.json"), JSON.stringify({ token: "t", members: [member] }));
  mkdirSync(join(directory, "kept/member/wal"), { recursive: true });
  expect(await run(["--fresh", "--help"])).toEqual({ said: "", status: 0 });
  expect(existsSync(join(directory, "kept/member/wal"))).toBe(true);
});

it("rejects an odd size in one line", async () => {
  expect(await run(["--size", "4"])).toEqual({ said: "cluster: --size must be one of 1, 3, 5, 7\n", status: 2 });
});
