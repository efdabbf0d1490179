import { closeSync, openSync } from "node:fs";
import { devNull } from "node:os";
import { expect, test } from "vitest";
import { openDescriptors } from "./descriptors.ts";

test("files that are opened are counted", async () => {
  const before = (await openDescriptors()) ?? 0;
  const files = Array.from({ length: 200 }, () => openSync(devNull, "r"));
  const after = (await openDescriptors()) ?? 0;
  for (const file of files) closeSync(file);
  // Others in this process may close theirs meanwhile.
  expect(after - before).toBeGreaterThan(100);
});
