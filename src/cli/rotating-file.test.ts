import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { LogRotation } from "../config/index.ts";
import { RotatingFile } from "./rotating-file.ts";

let directory: string;
let nowMs: number;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "holdfast-log-"));
  nowMs = Date.UTC(2026, 0, 2, 3, 4, 5, 678);
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const PLAIN: LogRotation = { maxBytes: 10, daysMax: 0, backupsMax: 0, localTime: false, compress: false };

function open(more: Partial<LogRotation> = {}): RotatingFile {
  return new RotatingFile(join(directory, "a.log"), { ...PLAIN, ...more }, () => nowMs);
}
const content = (name: string): string => readFileSync(join(directory, name), "utf8");

describe("a rotating file", () => {
  it("is put aside with the time in its name when the next line does not fit", () => {
    writeFileSync(join(directory, "a.log"), "old\n");
    const file = open();
    file.write("12345\n");
    expect(readdirSync(directory)).toEqual(["a.log"]);
    file.write("next\n");
    expect([content("a-2026-01-02T03-04-05.678.log"), content("a.log")]).toEqual(["old\n12345\n", "next\n"]);
    // A line longer than a file has one of its own.
    nowMs += 1;
    file.write("much longer than that\n");
    expect(content("a.log")).toBe("much longer than that\n");
  });

  it("keeps as many as it should, for as long as it should, compressed, and touches nothing else", async () => {
    for (const name of ["a-b.log", "a-2026-01-02.log", "b-2020-01-02T03-04-05.678.log", "a-2020-01-02T03-04-05.678.log.gz"])
      writeFileSync(join(directory, name), "x");
    const file = open({ backupsMax: 2, daysMax: 3, compress: true });
    for (let i = 0; i < 5; i += 1) {
      file.write(`line ${i} ....\n`);
      await file.settled();
      nowMs += 1000;
    }
    const kept = ["a-2026-01-02T03-04-08.678.log.gz", "a-2026-01-02T03-04-09.678.log.gz"];
    expect(readdirSync(directory).sort()).toEqual(
      ["a-2026-01-02.log", ...kept, "a-b.log", "a.log", "b-2020-01-02T03-04-05.678.log"].sort(),
    );
    expect(gunzipSync(readFileSync(join(directory, kept[1] as string))).toString()).toBe("line 3 ....\n");
    nowMs += 4 * 86_400_000;
    file.write("after days\n");
    await file.settled();
    expect(readdirSync(directory).filter((name) => name.endsWith(".gz"))).toHaveLength(1);
  });

  it("keeps growing when rotation fails", () => {
    const file = open();
    file.write("12345678\n");
    rmSync(directory, { recursive: true });
    file.write("next\n");
    expect(file.lost).toBe(0);
  });
});
