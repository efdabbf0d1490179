/** A sample of `npm run sweep -- --files`. */
import { expect, it, vi } from "vitest";
import { amount } from "../../../support/amounts.ts";
import { sweepFiles } from "./sweep-files.ts";

vi.setConfig({ testTimeout: 300_000 });

it("BW16, BW18: damage to the files of a single member changes no response and aborts no process", async () => {
  const { outcomes, violations } = await sweepFiles({ from: 1, to: 1 + amount(100), members: 1, silently: false, small: true });
  expect(violations).toEqual([]);
  expect(Object.keys(outcomes).length).toBeGreaterThan(1);
});

it("a damaged member of three heals, stopped or running, with InitialCorruptCheck", async () => {
  const { outcomes, violations } = await sweepFiles({ from: 1, to: 11, members: 3, silently: false, small: true });
  expect(violations).toEqual([]);
  expect(Object.keys(outcomes).join()).toMatch(/healed/);
});
