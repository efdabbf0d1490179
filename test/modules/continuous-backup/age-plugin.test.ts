/** Backups whose only key is in a device, which an age plugin operates. */
import { readFileSync, writeFileSync } from "node:fs";
import { delimiter } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach, expect, it, vi } from "vitest";
import { runTool } from "../../../src/cli/cobra/command.ts";
import { utlTool } from "../../../src/cli/utl/tool.ts";
import { put } from "../../support/cluster.ts";
import { recordingIo } from "../cli/ctl/support.ts";
import { archived, backup, Site, stateOfFile, stateOfMember } from "./support.ts";

const PROGRAM = fileURLToPath(new URL("age-plugin-program.mjs", import.meta.url));

afterEach(() => void vi.unstubAllEnvs());

it("starts with only a hardware key, and names the plugin that a restore lacks", async () => {
  await using site = new Site();
  const member = await site.start("data", { backupRecipient: ["age1tag1qwcee2la4k3pvfh7e7n4hd8tve2vxkqe4phlzaa3h2p32yxrcmsxxjdt5t7"] });
  await archived(member);
  writeFileSync(site.path("key"), "AGE-PLUGIN-MISSING-1QQQQ\n");
  await expect(site.restored(["--identity", site.path("key")])).rejects.toThrow("age-plugin-missing cannot be started");
  writeFileSync(site.path("key"), "AGE-PLUGIN-../PATH-1QQQQ\n");
  await expect(site.restored(["--identity", site.path("key")])).rejects.toThrow("is not an age identity file");
});

it("restores through a plugin, asks for the PIN once, and tries a wrong one only once", { timeout: 60_000 }, async () => {
  await using site = new Site();
  const member = await site.start("data", { backupRecipient: [(await backup("keygen", site.path("device"))).stdout.trim()] });
  await put(member, "key", "value");
  await archived(member);
  const key = readFileSync(site.path("device"), "utf8").split("\n")[1];
  const script = `#!/bin/sh\nKEY=${key} ATTEMPTS=${site.path("attempts")} exec ${process.execPath} ${PROGRAM}\n`;
  writeFileSync(site.path("age-plugin-device"), script, { mode: 0o700 });
  writeFileSync(site.path("key"), "# a comment\nAGE-PLUGIN-DEVICE-1QQQQ\n");
  vi.stubEnv("PATH", `${site.directory}${delimiter}${process.env.PATH}`);
  let prompts = 0;
  const restore = async (pin: string): Promise<string> => {
    const recorded = recordingIo();
    const readSecret = async (): Promise<string> => {
      prompts += 1;
      return pin;
    };
    const io = { ...recorded.io, stdin: { ...recorded.io.stdin, isTerminal: true, readSecret } };
    await runTool(utlTool, ["backup", "restore", site.url, "--identity", site.path("key"), "--output", site.path("out.db")], io, io);
    return recorded.stderr();
  };
  expect(await restore("0000")).toContain("age-plugin-device failed: wrong PIN");
  expect(await restore("1234")).toContain("age-plugin-device: touch the key");
  expect(await stateOfFile(site.path("out.db"))).toEqual(await stateOfMember(member));
  expect(readFileSync(site.path("attempts"), "utf8")).toMatch(/^0000\n(1234\n){2,}$/);
  expect(prompts).toBe(2);
});
