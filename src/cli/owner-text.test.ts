import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ownerText } from "./owner-text.ts";

it("names the nearest existing directory, its owner and the process's user", () => {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-owner-"));
  try {
    const user = process.getuid?.();
    expect(ownerText(join(directory, "member/wal"))).toBe(`${directory} belongs to user ${user}, and this process runs as user ${user}`);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});
