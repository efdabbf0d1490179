import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { canStartAgain } from "./heap-size.ts";

test("the process is replaced only if it can open its files a second time", () => {
  expect(canStartAgain("", { dataDir: "/var/lib/holdfast", logOutputs: ["/dev/stderr"] })).toBe(true);
  expect(canStartAgain(fileURLToPath(import.meta.url), {})).toBe(true);
  // Like a pipe, this is not a regular file.
  expect(canStartAgain("/dev/null", {})).toBe(false);
  expect(canStartAgain("/dev/stdin", {})).toBe(false);
  expect(canStartAgain("", { logOutputs: ["stderr", "/dev/fd/3"] })).toBe(false);
  expect(canStartAgain("", { keyFile: "/proc/self/fd/4" })).toBe(false);
});
