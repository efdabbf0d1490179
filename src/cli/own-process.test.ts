import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { processors } from "../base/system/processors.ts";
import { withOwnProcessDefaults } from "./own-process.ts";

test("a member with its own process has the console and inline fsyncs", () => {
  expect(withOwnProcessDefaults({})).toEqual({ console: "auto", walInlineSyncDuration: 1 });
});

test("the standalone defaults do not override settings that are turned off", () => {
  const off = { console: "off", walInlineSyncDuration: 0 } as const;
  expect(withOwnProcessDefaults(off)).toEqual(off);
});

test.each([
  [{ "cpu.max": "50000 100000\n" }, 0.5],
  [{ "cpu.max": "max 100000\n" }, availableParallelism()],
  [{ "cpu/cpu.cfs_quota_us": "25000\n", "cpu/cpu.cfs_period_us": "100000\n" }, 0.25],
  [{ "cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n" }, availableParallelism()],
])("a container has its share of the processors: %o", (files, expected) => {
  const cgroups = mkdtempSync(join(tmpdir(), "holdfast-cgroups-"));
  onTestFinished(() => rmSync(cgroups, { recursive: true }));
  mkdirSync(join(cgroups, "cpu"));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cgroups, name), text);
  expect(processors(cgroups)).toBe(expected);
});
